package oauth

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/klamm/klamm/internal/base/finding"
	"github.com/klamm/klamm/internal/base/login"
)

// Server is the mechanism of a listener.
type Server struct {
	// validate returns the user even with an error, if the token names one.
	validate func(ctx context.Context, token string) (user string, expires time.Time, err error)
	keys     *keySet // nil if tokens are unsigned
}

// NewServer returns the validator that the server callback handler selects.
func NewServer(c Config) (*Server, error) {
	c.securedLogin() // refuses a foreign class
	secured := c.secured(serverHandlerKey, "OAuthBearerValidatorCallbackHandler", "OAuthBearerUnsecuredValidatorCallbackHandler")
	if err := c.Keys.Err(); err != nil {
		return nil, err
	}
	if secured {
		v, err := newSignedValidator(c)
		if err != nil {
			return nil, err
		}
		return &Server{validate: v.validate, keys: v.keys}, nil
	}
	v, err := newUnsecuredValidator(c)
	if err != nil {
		return nil, err
	}
	c.Log.Warn().Str("key", c.Keys.Name(serverHandlerKey)).Bool("jwks_url_ignored", c.Keys.Text(jwksURLKey) != "").
		Msg("OAUTHBEARER accepts unsigned tokens, so any client can log in as any user; set the key to " + kafkaOAuth + "OAuthBearerValidatorCallbackHandler")
	return &Server{validate: v.validate}, nil
}

// Name returns OAUTHBEARER.
func (*Server) Name() string { return Name }

// Start begins the exchange with one client.
func (s *Server) Start() login.Exchange { return &exchange{server: s} }

var (
	_ login.Checked   = (*Server)(nil)
	_ login.Refreshed = (*Server)(nil)
	_ login.Doomed    = (*exchange)(nil)
)

// Run keeps the signing keys current until ctx ends.
func (s *Server) Run(ctx context.Context, report func(error)) {
	if s.keys != nil {
		s.keys.run(ctx, report)
	}
}

// Findings fetches the signing keys, and reports those that cannot be used. It must not be
// called together with Run.
func (s *Server) Findings(ctx context.Context) []finding.Finding {
	if s.keys == nil {
		return nil
	}
	return s.keys.findings(ctx)
}

type exchange struct {
	server *Server
	// failure is set once the client has been sent an error, which it must acknowledge.
	failure error
}

// Failure implements login.Doomed.
func (e *exchange) Failure() error { return e.failure }

func (e *exchange) Step(ctx context.Context, message []byte) ([]byte, *login.Identity, error) {
	if e.failure != nil {
		return nil, nil, e.failure
	}
	authorizationID, token, err := parseMessage(string(message))
	if err != nil {
		return nil, nil, login.Refuse(Name, "", err)
	}
	user, expires, err := e.server.validate(ctx, token)
	if err != nil {
		reply := `{"status":"invalid_token"}`
		if scope, ok := errors.AsType[*scopeError](err); ok {
			required, _ := json.Marshal(scope.required) // a string always encodes
			reply = fmt.Sprintf(`{"status":"insufficient_scope", "scope":%s}`, required)
		}
		e.failure = login.Fail(user, reply, err)
		return []byte(reply), nil, nil
	}
	if authorizationID != "" && authorizationID != user {
		return nil, nil, login.Fail(user, "Authentication failed: Client requested an authorization id that is different from the token's principal name",
			errors.New("the authorization id differs from the token's subject"))
	}
	return nil, &login.Identity{Principal: login.User(user), Expires: expires}, nil
}
