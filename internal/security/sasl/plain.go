package sasl

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"strings"

	"github.com/klamm/klamm/internal/base/login"
)

var (
	errUnknownUser   = errors.New("unknown user")
	errWrongPassword = errors.New("wrong password")
	errOtherIdentity = errors.New("the authorization id differs from the user name")
)

// plainServer implements RFC 4616. It has no state, so it is its own exchange.
type plainServer struct {
	// digests holds the passwords' hashes, so that a comparison does not reveal their length.
	digests map[string][sha256.Size]byte
}

func newPlainServer(c *loginContext) (login.Mechanism, error) {
	if err := c.checkServerHandler("plain.internals.PlainServerCallbackHandler"); err != nil {
		return nil, err
	}
	if _, err := c.module(); err != nil {
		return nil, err
	}
	s := &plainServer{digests: map[string][sha256.Size]byte{}}
	for _, module := range c.modules {
		for option, password := range module.Options {
			user, isUser := strings.CutPrefix(option, "user_")
			if _, seen := s.digests[user]; isUser && !seen && module.Class == plainModule {
				s.digests[user] = sha256.Sum256([]byte(password))
			}
		}
	}
	if len(s.digests) == 0 {
		c.Log.Warn().Msg("no client can log in with PLAIN: the JAAS configuration has no user_NAME option")
	}
	return s, nil
}

func (*plainServer) Name() string            { return plainName }
func (s *plainServer) Start() login.Exchange { return s }

func (s *plainServer) Step(_ context.Context, message []byte) ([]byte, *login.Identity, error) {
	fields := strings.SplitN(string(message), "\x00", 4)
	if len(fields) != 3 {
		text := fmt.Sprintf("Invalid SASL/PLAIN response: expected 3 tokens, got %d", len(fields))
		return nil, nil, login.Fail("", text, errors.New("malformed PLAIN message"))
	}
	authorizationID, user, password := fields[0], fields[1], fields[2]
	want, known := s.digests[user]
	got := sha256.Sum256([]byte(password))
	matches := subtle.ConstantTimeCompare(want[:], got[:]) == 1

	const invalid = "Authentication failed: Invalid username or password"
	switch {
	case user == "":
		return nil, nil, login.Fail("", "Authentication failed: username not specified", errors.New("empty user name"))
	case password == "":
		return nil, nil, login.Fail(user, "Authentication failed: password not specified", errors.New("empty password"))
	case !known:
		return nil, nil, login.Fail(user, invalid, errUnknownUser)
	case !matches:
		return nil, nil, login.Fail(user, invalid, errWrongPassword)
	case authorizationID != "" && authorizationID != user:
		return nil, nil, login.Fail(user, otherIdentityMessage, errOtherIdentity)
	}
	return nil, &login.Identity{Principal: login.User(user)}, nil
}

const otherIdentityMessage = "Authentication failed: Client requested an authorization id that is different from username"
