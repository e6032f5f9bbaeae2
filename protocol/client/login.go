package client

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/saturate"
	"github.com/klamm/klamm/internal/base/tlsconn"
	"github.com/klamm/klamm/protocol"
)

const (
	// loginVersion is the version of SaslHandshake and SaslAuthenticate that is sent. Every
	// KRaft node serves it, so a login needs no ApiVersions.
	loginVersion = 1
	// maxLoginSteps limits the round trips of one login. GSSAPI, the longest, takes three.
	maxLoginSteps = 16
	// minRenewInterval exceeds the second within which a peer refuses a second renewal.
	minRenewInterval = 1100 * time.Millisecond
)

// loginError is a login that the peer or the mechanism refused.
type loginError struct {
	mechanism string
	cause     error
}

func (e *loginError) Error() string { return fmt.Sprintf("SASL %s login: %v", e.mechanism, e.cause) }
func (e *loginError) Unwrap() error { return e.cause }

// IsAuthenticationFailure reports whether err is a refused TLS handshake or SASL login, as
// opposed to a failure of the network.
func IsAuthenticationFailure(err error) bool {
	_, refused := errors.AsType[*loginError](err)
	return refused || tlsconn.Refused(err)
}

// DialStream connects and logs in like Dial, and returns the connection for another
// protocol. The login is never renewed.
func DialStream(ctx context.Context, addr string, cfg Config) (net.Conn, error) {
	cfg.Serial = true
	c, err := open(ctx, addr, cfg)
	if err != nil {
		return nil, err
	}
	return c.netConn, nil
}

// login authenticates the connection, or renews its session (KIP-368). The caller has the
// turn to write, and must end the connection after an error.
func (c *Conn) login(ctx context.Context) error {
	mechanism := c.cfg.SASL
	refused := func(cause error) error { return &loginError{mechanism.Name(), cause} }
	if err := c.saslHandshake(ctx); err != nil {
		return err
	}
	session, message, err := mechanism.Authenticate(ctx, c.addr)
	if err != nil {
		return refused(err)
	}
	for step, done := 0, false; step < maxLoginSteps; step++ {
		sent := time.Now()
		req, resp := kmsg.NewPtrSASLAuthenticateRequest(), kmsg.NewPtrSASLAuthenticateResponse()
		req.SASLAuthBytes = message
		if err := c.loginExchange(ctx, req, resp); err != nil {
			return err
		}
		if code := protocol.Error(resp.ErrorCode); code != protocol.None && resp.ErrorMessage != nil {
			return refused(fmt.Errorf("%w: %q", code, *resp.ErrorMessage))
		} else if code != protocol.None {
			return refused(code)
		}
		message = nil
		if !done {
			if done, message, err = session.Challenge(resp.SASLAuthBytes); err != nil {
				return refused(err)
			}
		}
		if done && len(message) == 0 {
			c.scheduleRenewal(sent, resp.SessionLifetimeMillis)
			return nil
		}
	}
	return refused(fmt.Errorf("no result after %d steps", maxLoginSteps))
}

func (c *Conn) saslHandshake(ctx context.Context) error {
	req, resp := kmsg.NewPtrSASLHandshakeRequest(), kmsg.NewPtrSASLHandshakeResponse()
	req.Mechanism = c.cfg.SASL.Name()
	if err := c.loginExchange(ctx, req, resp); err != nil {
		return err
	}
	switch code := protocol.Error(resp.ErrorCode); code {
	case protocol.None:
		return nil
	case protocol.ErrUnsupportedSASLMechanism:
		return &loginError{req.Mechanism, fmt.Errorf("%w: the listener offers %q", code, resp.SupportedMechanisms)}
	case protocol.ErrIllegalSASLState:
		return &loginError{req.Mechanism, fmt.Errorf("%w: check that the listener uses SASL", code)}
	default:
		return &loginError{req.Mechanism, code}
	}
}

// loginExchange is exchange for the holder of the turn.
func (c *Conn) loginExchange(ctx context.Context, req kmsg.Request, resp kmsg.Response) error {
	req.SetVersion(loginVersion)
	resp.SetVersion(loginVersion)
	return c.roundTrip(ctx, req, resp, c.writeFrame)
}

// scheduleRenewal picks a time at 75 to 85 % of a session that began no earlier than start.
// The jitter spreads the renewals of connections that were opened together.
func (c *Conn) scheduleRenewal(start time.Time, lifetimeMs int64) {
	const longestMs = int64(365 * 24 * time.Hour / time.Millisecond)
	renewed := !c.renewAt.IsZero()
	c.renewAt = time.Time{}
	if lifetimeMs <= 0 {
		return
	}
	wait := saturate.Millis(min(lifetimeMs, longestMs)) / 100 * time.Duration(75+rand.IntN(11))
	if renewed {
		wait = max(wait, minRenewInterval)
	}
	c.renewAt = start.Add(wait)
}

// maybeRenewLogin runs before each request. An idle connection needs no renewal, because
// the peer accepts one after the session has expired.
func (c *Conn) maybeRenewLogin(ctx context.Context) error {
	if c.renewAt.IsZero() || time.Now().Before(c.renewAt) {
		return nil
	}
	if err := c.login(ctx); err != nil {
		c.fail(fmt.Errorf("renew the login: %w", err))
		return c.Err()
	}
	return nil
}
