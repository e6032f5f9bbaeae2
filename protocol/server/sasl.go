package server

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/login"
	"github.com/klamm/klamm/protocol"
)

const (
	keySASLHandshake    = int16(kmsg.SASLHandshake)
	keySASLAuthenticate = int16(kmsg.SASLAuthenticate)

	// minReauthInterval is the least time between two re-authentications, as in Kafka.
	minReauthInterval = time.Second
)

// loginState is what a SASL connection accepts next.
type loginState int8

const (
	awaitHandshake    loginState = iota // ApiVersions or SaslHandshake
	awaitAuthenticate                   // SaslAuthenticate, after SaslHandshake v1
	awaitToken                          // a token without a request header, after SaslHandshake v0
	loggedIn                            // any request, until the session expires
)

// session is the SASL state of a connection. It belongs to the reader goroutine. A failure
// has no state, because it ends the connection.
type session struct {
	state loginState
	// mechanism is the name that the client asked for, and established is true once a
	// login with it has succeeded.
	mechanism   string
	established bool
	// exchange and maxSession belong to the login in progress. A nil exchange fails it:
	// the client has tried to change its mechanism.
	exchange   login.Exchange
	maxSession time.Duration
	expires    time.Time // zero if the session never expires
	lastReauth time.Time
}

// loggingIn reports whether a login is due or in progress. s is nil without SASL.
func (s *session) loggingIn() bool { return s != nil && s.state != loggedIn }

func (s *session) expired(now time.Time) bool {
	return s != nil && !s.expires.IsZero() && now.After(s.expires)
}

var errSessionExpired = errors.New("the SASL session has expired")

// SASLAPIs returns SaslHandshake and SaslAuthenticate for a listener's table. The server
// runs logins itself, so these handlers see only requests outside a login, and refuse them.
func SASLAPIs() []API {
	apis := []API{
		Serve(kmsg.SASLHandshake, func(context.Context, *Request) Answer {
			return Answer{Response: handshakeResponse(protocol.ErrIllegalSASLState, nil)}
		}),
		Serve(kmsg.SASLAuthenticate, func(context.Context, *Request) Answer {
			const message = "SaslAuthenticate request received after successful authentication"
			return Answer{Response: authenticateError(protocol.ErrIllegalSASLState, message)}
		}),
	}
	for i := range apis {
		apis[i].Access = Open
	}
	return apis
}

// checkSession is the gate for every frame of a SASL connection. It handles the frames of
// a login, and returns pass for those that may go to the listener's APIs.
func (c *Conn) checkSession(ctx context.Context, f *frame, now time.Time) (pass bool, err error) {
	s := c.session
	if s.state == awaitToken {
		return false, c.rawToken(ctx, f.bytes)
	}
	h, body, err := protocol.ParseRequestHeader(f.bytes)
	switch {
	case err != nil && s.state == loggedIn:
		return false, fmt.Errorf("%w: %w", errDecode, err)
	case err != nil:
		return false, c.loginFailed(ctx, s.mechanism, "", fmt.Errorf("invalid request during the login: %w", err))
	case s.state == awaitHandshake && h.Key == protocol.KeyAPIVersions:
		return true, nil
	case s.state != loggedIn:
	case h.Key == keySASLHandshake && !s.expires.IsZero() && now.Sub(s.lastReauth) >= minReauthInterval:
		f.waiting()
		if err := c.awaitWritten(ctx); err != nil {
			return false, err
		}
		s.state, s.lastReauth = awaitHandshake, now
	case s.expired(now):
		c.server.cfg.Security.Stats.Expired.Add(1)
		return false, errSessionExpired
	default:
		return true, nil
	}
	return false, c.loginRequest(ctx, h, body)
}

// loginRequest handles a request during a login. No response is outstanding.
func (c *Conn) loginRequest(ctx context.Context, h protocol.RequestHeader, body []byte) error {
	s := c.session
	info, _ := protocol.API(h.Key)
	if h.Key != keySASLHandshake && h.Key != protocol.KeyAPIVersions && (h.Key != keySASLAuthenticate || s.state != awaitAuthenticate) {
		return c.unexpectedRequest(ctx, fmt.Errorf(
			"unexpected %s request before the login; the client's security.protocol must be SASL_PLAINTEXT or SASL_SSL", info.Name))
	}
	if h.Version < info.Min || h.Version > info.Max {
		return c.loginFailed(ctx, s.mechanism, "", fmt.Errorf("unsupported version %d of %s", h.Version, info.Name))
	}
	req := &Request{Key: h.Key, Version: h.Version}
	memory, err := c.decode(ctx, req, body)
	if errors.Is(err, errUnreadable) {
		return c.loginFailed(ctx, s.mechanism, "", err)
	} else if err != nil {
		return err
	}
	memory.release() // the response does not grow with the request

	var resp kmsg.Response
	switch body := req.Body.(type) {
	case *kmsg.SASLHandshakeRequest:
		resp, err = c.saslHandshake(ctx, body)
	case *kmsg.SASLAuthenticateRequest:
		resp, err = c.saslAuthenticate(ctx, body)
	case *kmsg.ApiVersionsRequest:
		refusal := kmsg.NewPtrApiVersionsResponse()
		refusal.ErrorCode = int16(protocol.ErrIllegalSASLState)
		resp, err = refusal, c.unexpectedRequest(ctx, errors.New("unexpected ApiVersions request after SaslHandshake"))
	}
	p := pending{key: h.Key, version: h.Version, correlationID: h.CorrelationID, answer: Answer{Response: resp}}
	p.measured.stats = c.server.cfg.Latencies.countRequest(c, h.Key, h.Version)
	writeErr := c.write(ctx, &p)
	if err == nil {
		return writeErr
	}
	return err
}

// unexpectedRequest fails a login that the client has not finished. If the mechanism has already
// refused the credentials, that is the reason to log.
func (c *Conn) unexpectedRequest(ctx context.Context, reason error) error {
	s := c.session
	if doomed, ok := s.exchange.(login.Doomed); ok {
		if failure, ok := errors.AsType[*login.Failure](doomed.Failure()); ok {
			return c.loginFailed(ctx, s.mechanism, failure.User, failure)
		}
	}
	return c.loginFailed(ctx, s.mechanism, "", reason)
}

// saslHandshake starts an exchange. It returns a response even with an error.
func (c *Conn) saslHandshake(ctx context.Context, req *kmsg.SASLHandshakeRequest) (kmsg.Response, error) {
	s := c.session
	if s.state != awaitHandshake {
		return handshakeResponse(protocol.ErrIllegalSASLState, nil),
			c.loginFailed(ctx, s.mechanism, "", errors.New("a second SaslHandshake request during the login"))
	}
	offered := c.server.cfg.Security.SASL()
	names := make([]string, len(offered))
	for i, m := range offered {
		names[i] = m.Name()
	}
	i := slices.Index(names, req.Mechanism)
	if i < 0 {
		return handshakeResponse(protocol.ErrUnsupportedSASLMechanism, names),
			c.loginFailed(ctx, req.Mechanism, "", fmt.Errorf("the mechanism is not enabled; sasl.enabled.mechanisms has %v", names))
	}
	if !s.established || s.mechanism == names[i] {
		s.mechanism, s.exchange, s.maxSession = names[i], offered[i].Start(), offered[i].MaxSession
	}
	s.state = awaitAuthenticate
	if req.Version == 0 {
		s.state = awaitToken
	}
	return handshakeResponse(protocol.None, names), nil
}

// saslAuthenticate takes one step. It returns a response even with an error.
func (c *Conn) saslAuthenticate(ctx context.Context, req *kmsg.SASLAuthenticateRequest) (kmsg.Response, error) {
	reply, failure := c.step(ctx, req.SASLAuthBytes, req.Version > 0)
	if failure != nil {
		return authenticateError(protocol.ErrSASLAuthenticationFailed, failure.Message),
			c.loginFailed(ctx, c.session.mechanism, failure.User, failure)
	}
	resp := kmsg.NewPtrSASLAuthenticateResponse()
	resp.SASLAuthBytes = reply
	if s := c.session; s.state == loggedIn && !s.expires.IsZero() {
		resp.SessionLifetimeMillis = max(time.Until(s.expires).Round(time.Millisecond).Milliseconds(), 0)
	}
	return resp, nil
}

// rawToken takes one step after SaslHandshake v0, where tokens travel as bare frames and
// a failure has no response.
func (c *Conn) rawToken(ctx context.Context, token []byte) error {
	reply, failure := c.step(ctx, token, false)
	if failure != nil {
		return c.loginFailed(ctx, c.session.mechanism, failure.User, failure)
	}
	if len(reply) == 0 && c.session.state == loggedIn && c.session.mechanism == "GSSAPI" {
		return nil // the last token of GSSAPI has no reply; other mechanisms send an empty one
	}
	c.setWriteDeadline()
	_, err := c.stream.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(reply))), reply...))
	return err
}

// step passes a message to the exchange, and starts the session if that completes it.
func (c *Conn) step(ctx context.Context, message []byte, canReauthenticate bool) ([]byte, *login.Failure) {
	s, stats := c.session, c.server.cfg.Security.Stats
	if s.exchange == nil {
		return nil, refusal("", "Cannot change the SASL mechanism during re-authentication; it must remain "+s.mechanism)
	}
	reply, id, err := c.stepExchange(ctx, message)
	if err != nil {
		failure, ok := errors.AsType[*login.Failure](err)
		if !ok {
			failure = &login.Failure{Message: "Authentication failed with SASL mechanism " + s.mechanism, Cause: err}
		}
		return nil, failure
	}
	switch {
	case id == nil:
		return reply, nil
	case !s.established:
		stats.Succeeded.Add(1)
		if !canReauthenticate {
			stats.WithoutReauth.Add(1)
		}
		c.Principal = id.Principal
	case id.Principal != c.Principal:
		return nil, refusal(id.Principal, fmt.Sprintf("Cannot change principals during re-authentication from %s to %s", c.Principal, id.Principal))
	default:
		stats.Reauthenticated.Add(1)
	}
	c.TokenAuthenticated = id.Token
	c.used.Store(true)
	s.state, s.established, s.exchange, s.expires = loggedIn, true, nil, id.Expires
	if limit := time.Now().Add(min(s.maxSession, never)); s.maxSession > 0 && (s.expires.IsZero() || limit.Before(s.expires)) {
		s.expires = limit
	}
	c.loginSucceeded(s.mechanism)
	return reply, nil
}

// stepExchange survives a panic: mechanisms pass the bytes of unauthenticated clients to
// third-party parsers, and an exchange has no state but its own.
func (c *Conn) stepExchange(ctx context.Context, message []byte) (reply []byte, id *login.Identity, err error) {
	defer func() {
		if recover() != nil {
			c.log.Error().Str("mechanism", c.session.mechanism).Bytes("stack", debug.Stack()).Msg("bug: a SASL mechanism panicked")
			err = errors.New("the mechanism panicked")
		}
	}()
	return c.session.exchange.Step(ctx, message)
}

func refusal(user, message string) *login.Failure {
	return &login.Failure{User: user, Message: message, Cause: errors.New(message)}
}

func handshakeResponse(code protocol.Error, mechanisms []string) kmsg.Response {
	resp := kmsg.NewPtrSASLHandshakeResponse()
	resp.ErrorCode, resp.SupportedMechanisms = int16(code), mechanisms
	return resp
}

func authenticateError(code protocol.Error, message string) kmsg.Response {
	resp := kmsg.NewPtrSASLAuthenticateResponse()
	message = clip(message, maxLoggedCause)
	resp.ErrorCode, resp.ErrorMessage = int16(code), &message
	return resp
}
