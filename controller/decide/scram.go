package decide

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/auth/scram"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// AlterUserScramCredentials decides each user's credential change independently. A user may be
// named only once, except by a restore. The records refer to the request's salts and keys.
func AlterUserScramCredentials(
	img *metadata.Image, req *kmsg.AlterUserSCRAMCredentialsRequest,
) ([]record.Record, *kmsg.AlterUserSCRAMCredentialsResponse) {
	s := scramChanges{supported: img.Level().HasScram(), errs: make(map[string]error), records: make(map[string][]record.Record)}
	for _, d := range req.Deletions {
		s.take(d.Name, false, func() (record.Record, error) {
			if err := checkScram(d.Name, d.Mechanism); err != nil {
				return nil, err
			}
			if _, ok := img.ScramCredential(d.Name, d.Mechanism); !ok {
				return nil, protocol.Errorf(protocol.ErrResourceNotFound, "Attempt to delete a user credential that does not exist")
			}
			return &record.RemoveUserScramCredential{Name: d.Name, Mechanism: d.Mechanism}, nil
		})
	}
	for _, u := range req.Upsertions {
		s.take(u.Name, s.restoresOtherMechanism(u), func() (record.Record, error) { return scramCredential(u) })
	}
	resp := kmsg.NewPtrAlterUserSCRAMCredentialsResponse()
	var records []record.Record
	for _, user := range s.users {
		err := s.errs[user]
		if err == nil {
			records = append(records, s.records[user]...)
		}
		result := kmsg.NewAlterUserSCRAMCredentialsResponseResult()
		result.User, result.ErrorCode, result.ErrorMessage = user, int16(protocol.CodeOf(err)), protocol.MessageOf(err)
		resp.Results = append(resp.Results, result)
	}
	return records, resp
}

// scramChanges collects one outcome per user.
type scramChanges struct {
	supported bool     // by metadata.version
	users     []string // in the order of their first mention
	records   map[string][]record.Record
	errs      map[string]error
}

// restoresOtherMechanism reports whether u adds the keys of a user's second mechanism. A restore
// leaves existing users alone, so it must create each user in one step.
func (s *scramChanges) restoresOtherMechanism(u kmsg.AlterUserSCRAMCredentialsRequestUpsertion) bool {
	if len(s.records[u.Name]) != 1 || !wire.ScramKeys.In(&u.UnknownTags) {
		return false
	}
	first, ok := s.records[u.Name][0].(*record.UserScramCredential)
	return ok && first.Mechanism != u.Mechanism
}

// take decides a user's change. A second change of the same user fails both unless it is additional,
// and an earlier error is kept.
func (s *scramChanges) take(user string, additional bool, decide func() (record.Record, error)) {
	switch {
	case s.errs[user] != nil:
		return
	case s.records[user] == nil:
		s.users = append(s.users, user)
	case !additional:
		s.errs[user] = protocol.Errorf(protocol.ErrDuplicateResource, "A user credential cannot be altered twice in the same request")
		return
	}
	if !s.supported {
		s.errs[user] = protocol.Errorf(protocol.ErrUnsupportedVersion, "The current metadata version does not support SCRAM")
		return
	}
	rec, err := decide()
	s.records[user], s.errs[user] = append(s.records[user], rec), err
}

func checkScram(user string, mechanism int8) error {
	if user == "" {
		return protocol.Errorf(protocol.ErrUnacceptableCredential, "Username must not be empty")
	}
	if !scram.Mechanism(mechanism).Valid() {
		return protocol.Errorf(protocol.ErrUnsupportedSASLMechanism, "Unknown SCRAM mechanism")
	}
	return nil
}

// scramCredential derives the stored keys from a salted password (RFC 5802), or takes those of a backup.
func scramCredential(u kmsg.AlterUserSCRAMCredentialsRequestUpsertion) (record.Record, error) {
	if err := checkScram(u.Name, u.Mechanism); err != nil {
		return nil, err
	}
	stored, server := scram.Mechanism(u.Mechanism).Keys(u.SaltedPassword)
	switch keys, restored := wire.ScramKeys.Lookup(&u.UnknownTags); {
	case u.Iterations < scram.MinIterations:
		return nil, protocol.Errorf(protocol.ErrUnacceptableCredential, "Too few iterations")
	case u.Iterations > scram.MaxIterations:
		return nil, protocol.Errorf(protocol.ErrUnacceptableCredential, "Too many iterations")
	case restored && (len(u.SaltedPassword) > 0 || len(keys) != len(stored)+len(server)):
		return nil, protocol.Errorf(protocol.ErrUnacceptableCredential, "A restored credential needs two keys of %d bytes, and no salted password", len(stored))
	case restored:
		stored, server = keys[:len(stored)], keys[len(stored):]
	case len(u.SaltedPassword) == 0:
		return nil, protocol.ErrUnknownServerError // as in Kafka, whose library rejects an empty key
	}
	return &record.UserScramCredential{
		Name: u.Name, Mechanism: u.Mechanism, Iterations: u.Iterations,
		Salt: u.Salt, StoredKey: stored, ServerKey: server,
	}, nil
}
