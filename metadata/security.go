package metadata

import (
	"bytes"
	"cmp"
	"fmt"
	"iter"
	"strings"

	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// The image stores ACLs, SCRAM credentials and delegation tokens as their records, because there is
// nothing to derive. They are never modified once an image holds them.

func aclLess(a, b *record.AccessControlEntry) bool {
	return bytes.Compare(a.ACLID[:], b.ACLID[:]) < 0
}

// scramLess orders by mechanism first, as a snapshot does.
func scramLess(a, b *record.UserScramCredential) bool {
	return cmp.Or(cmp.Compare(a.Mechanism, b.Mechanism), strings.Compare(a.Name, b.Name)) < 0
}

func tokenLess(a, b *record.DelegationToken) bool { return a.TokenID < b.TokenID }

// ACL returns the ACL of that id.
func (img *Image) ACL(id protocol.UUID) (*record.AccessControlEntry, bool) {
	return img.acls.get(&record.AccessControlEntry{ACLID: id})
}

// ACLs yields all ACLs by id.
func (img *Image) ACLs() iter.Seq[*record.AccessControlEntry] {
	return func(yield func(*record.AccessControlEntry) bool) { img.acls.scan(yield) }
}

// ScramCredential returns a user's credential for a mechanism (1 SCRAM-SHA-256,
// 2 SCRAM-SHA-512).
func (img *Image) ScramCredential(user string, mechanism int8) (*record.UserScramCredential, bool) {
	return img.scram.get(&record.UserScramCredential{Name: user, Mechanism: mechanism})
}

// ScramCredentials yields all credentials by mechanism and user.
func (img *Image) ScramCredentials() iter.Seq[*record.UserScramCredential] {
	return func(yield func(*record.UserScramCredential) bool) { img.scram.scan(yield) }
}

// DelegationToken returns the delegation token with an id.
func (img *Image) DelegationToken(id string) (*record.DelegationToken, bool) {
	return img.tokens.get(&record.DelegationToken{TokenID: id})
}

// DelegationTokens yields all delegation tokens by id.
func (img *Image) DelegationTokens() iter.Seq[*record.DelegationToken] {
	return func(yield func(*record.DelegationToken) bool) { img.tokens.scan(yield) }
}

// withoutCause returns the record without its cause, which is not part of the state.
func withoutCause[R any, P interface {
	*R
	record.Record
}](rec P) P {
	if record.CauseOf(rec) == "" {
		return rec
	}
	state := *rec
	record.SetCause(P(&state), "")
	return &state
}

func (d *Delta) setACL(acl *record.AccessControlEntry) {
	if old, replaced := d.acls.Set(acl); replaced {
		d.aclIndex.Delete(indexACL(old))
	}
	d.aclIndex.Set(indexACL(acl))
	d.changedACLs = true
}

func (d *Delta) removeACL(r *record.RemoveAccessControlEntry) error {
	old, ok := d.acls.Delete(&record.AccessControlEntry{ACLID: r.ACLID})
	if !ok {
		return fmt.Errorf("ACL %s is unknown", r.ACLID)
	}
	d.aclIndex.Delete(indexACL(old))
	d.changedACLs = true
	return nil
}

// removeScram and removeToken ignore a missing entry, as Kafka's images do.
func (d *Delta) removeScram(r *record.RemoveUserScramCredential) {
	d.scram.Delete(&record.UserScramCredential{Name: r.Name, Mechanism: r.Mechanism})
}

func (d *Delta) removeToken(r *record.RemoveDelegationToken) {
	d.tokens.Delete(&record.DelegationToken{TokenID: r.TokenID})
}
