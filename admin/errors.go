package admin

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/klamm/klamm/internal/base/termsafe"
	"github.com/klamm/klamm/protocol"
)

const explainDenial = "check the ACLs of the principal that has logged in; klamm acl explain shows which rule decides"

// nextSteps say what to do about an error code.
var nextSteps = map[protocol.Error]string{
	protocol.ErrClusterAuthorizationFailed: explainDenial,
	protocol.ErrTopicAuthorizationFailed:   explainDenial,
	protocol.ErrGroupAuthorizationFailed:   explainDenial,
	protocol.ErrUnknownTopicOrPartition:    "klamm topic list shows the topics",
	protocol.ErrGroupIDNotFound:            "klamm group list shows the groups",
	protocol.ErrNonEmptyGroup:              "stop the group's members first",
	protocol.ErrSecurityDisabled:           "set authorizer.class.name on all nodes",
	protocol.ErrInvalidTopicException:      "a name has up to 249 letters, digits, dots, underscores and hyphens",

	protocol.ErrDelegationTokenAuthDisabled:        "set the same delegation.token.secret.key on all nodes",
	protocol.ErrDelegationTokenRequestNotAllowed:   "log in with SASL or a client certificate, and not with a token",
	protocol.ErrDelegationTokenOwnerMismatch:       "only the token's owner, requester and renewers may change it",
	protocol.ErrDelegationTokenAuthorizationFailed: "a token for another user needs CreateTokens on that user",
	protocol.ErrDelegationTokenExpired:             "create a new token",
}

// refusal returns the error of a response, with its message and the next step, or nil.
func refusal(code protocol.Error, message *string) error {
	if code == protocol.None {
		return nil
	}
	var err error = code
	if said := strings.TrimSpace(text(message)); said != "" {
		err = fmt.Errorf("%w: %s", code, termsafe.Line(said))
	}
	if step := nextStep(code, text(message)); step != "" {
		err = fmt.Errorf("%w (%s)", err, step)
	}
	return err
}

// nextStep tells the faults apart that have the code of an invalid name.
func nextStep(code protocol.Error, message string) string {
	switch {
	case code != protocol.ErrInvalidTopicException:
	case strings.Contains(message, "collides with"):
		return "a dot and an underscore are the same in the names of metrics, so choose a name that differs in more than that"
	case strings.Contains(message, "internal topic"):
		return ""
	}
	return nextSteps[code]
}

// convert turns an error code of franz-go's into a refusal, and returns other errors as they are.
func convert(err error, message string) error {
	if with, ok := errors.AsType[*kadm.ErrAndMessage](err); ok {
		err, message = with.Err, with.ErrMessage
	}
	if known, ok := errors.AsType[*kerr.Error](err); ok {
		return refusal(protocol.Error(known.Code), new(cmp.Or(message, known.Description)))
	}
	if shards, ok := errors.AsType[*kadm.ShardErrors](err); ok {
		first := shards.Errs[0]
		if first.Broker.NodeID < 0 { // The search for the broker has failed.
			return fmt.Errorf("%s: %w", shards.Name, first.Err)
		}
		return fmt.Errorf("%s to broker %d: %w", shards.Name, first.Broker.NodeID, first.Err)
	}
	return err
}

// isRefusal reports whether a converted error has a broker's error code.
func isRefusal(err error) bool {
	_, hasCode := errors.AsType[protocol.Error](err)
	return hasCode
}

// withRights replaces the general advice of a denial with the permission that is missing.
func withRights(err error, rights string) error {
	if !isDenial(err) {
		return convert(err, "")
	}
	return needsRights(protocol.CodeOf(convert(err, "")), rights)
}

func needsRights(denial protocol.Error, rights string) error {
	return fmt.Errorf("%w (the principal needs %s)", denial, rights)
}

// about names the object that an error belongs to. It returns nil for nil.
func about(kind, name string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s %q: %w", kind, name, convert(err, ""))
}

// text returns a nullable string, or "" for null.
func text(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

// nonNil makes an empty list appear in JSON as [], not as null.
func nonNil[T any](list []T) []T {
	if list == nil {
		return []T{}
	}
	return list
}

// maxProblems limits the problems of one result. A dead broker causes one per partition.
const maxProblems = 10

// problems collects the reasons why parts of a result are missing.
type problems struct {
	texts   []string
	omitted int
}

func (p *problems) add(what string, err error) {
	switch {
	case err == nil:
	case len(p.texts) < maxProblems:
		p.texts = append(p.texts, fmt.Sprintf("%s: %v", what, convert(err, "")))
	default:
		p.omitted++
	}
}

func (p *problems) list() []string {
	if p.omitted > 0 {
		return append(p.texts, fmt.Sprintf("and %d more", p.omitted))
	}
	return nonNil(p.texts)
}
