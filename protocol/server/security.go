package server

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"github.com/klamm/klamm/internal/base/login"
	"github.com/klamm/klamm/internal/base/tlsconn"
	"github.com/klamm/klamm/internal/base/wait"
)

// Security is how a listener protects its connections. The zero value is PLAINTEXT.
type Security struct {
	// TLS, if set, runs the server's side of the handshake and returns the principal of
	// the client's certificate, or Anonymous.
	TLS func(ctx context.Context, conn net.Conn) (_ *tls.Conn, principal string, _ error)
	// SASL, if set, makes clients log in. It returns the mechanisms that are offered now.
	SASL func() []Mechanism
	// LoginTimeout limits the time from accepting a connection to the end of its TLS
	// handshake and first login. Default 30 seconds.
	LoginTimeout time.Duration
	// MaxLoginFrame is the largest request in bytes during a login. Default 512 KiB
	// (sasl.server.max.receive.size).
	MaxLoginFrame int32
	// FailureDelay is how long a client waits to learn that its login has failed
	// (connection.failed.authentication.delay.ms). Default: no delay.
	FailureDelay time.Duration
	// Stats counts the logins. Default: counters that nobody reads.
	Stats *LoginStats
}

// Mechanism is a SASL mechanism that a listener offers.
type Mechanism struct {
	login.Mechanism
	// MaxSession, if positive, is how long a login lasts at most (connections.max.reauth.ms).
	MaxSession time.Duration
}

// LoginStats are the counters of Kafka's authentication metrics.
type LoginStats struct {
	// Succeeded and Failed count the first authentication of connections, TLS included.
	Succeeded, Failed atomic.Int64
	// WithoutReauth counts the successes of clients too old to re-authenticate (KIP-368).
	WithoutReauth atomic.Int64
	// Reauthenticated and ReauthFailed count the later logins of connections.
	Reauthenticated, ReauthFailed atomic.Int64
	// Expired counts the connections closed for a request after the end of their session.
	Expired atomic.Int64
}

func (s *Security) setDefaults() {
	if s.LoginTimeout == 0 {
		s.LoginTimeout = 30 * time.Second
	}
	if s.MaxLoginFrame == 0 {
		s.MaxLoginFrame = 512 << 10
	}
	if s.Stats == nil {
		s.Stats = new(LoginStats)
	}
}

// tlsMechanism is what logs and Config.OnLogin call a TLS handshake.
const tlsMechanism = "SSL"

// errLoginFailed ends a connection whose failure has been reported.
var errLoginFailed = errors.New("authentication failed")

// authenticate runs the TLS handshake and the first SASL login, if the listener has them.
func (c *Conn) authenticate(ctx context.Context, cancel context.CancelFunc) error {
	security := &c.server.cfg.Security
	if security.TLS == nil && security.SASL == nil {
		return nil
	}
	var late atomic.Bool
	timer := time.AfterFunc(security.LoginTimeout, func() {
		late.Store(true)
		c.abort()
	})
	defer timer.Stop()
	tooSlow := func() error { return fmt.Errorf("the client did not finish within %v", security.LoginTimeout) }

	if security.TLS != nil {
		switch err := c.handshake(ctx); {
		case err == nil:
		case errors.Is(err, tlsconn.ErrSilent), errors.Is(err, errNoTurn): // Neither is a failed login.
			return err
		case late.Load():
			return c.loginFailed(ctx, tlsMechanism, "", tooSlow())
		case ctx.Err() != nil, errors.Is(err, net.ErrClosed):
			return err
		default:
			return c.loginFailed(ctx, tlsMechanism, "", err)
		}
	}
	var f frame
	for c.session.loggingIn() {
		err := c.readOne(ctx, cancel, &f)
		switch {
		case err == nil:
		case errors.Is(err, errNoTurn):
			return err
		case late.Load() && !errors.Is(err, errLoginFailed) && (c.answered.Load() || c.inFrame || c.in.buffered() > 0):
			return c.loginFailed(ctx, c.session.mechanism, "", tooSlow())
		default:
			return err
		}
	}
	return nil
}

// handshake puts TLS between the socket and the requests.
func (c *Conn) handshake(ctx context.Context) error {
	security := &c.server.cfg.Security
	var principal string
	conn, err := tlsconn.New(c.netConn, func(nc net.Conn) (conn *tls.Conn, err error) {
		paced := &handshakeConn{Conn: nc, awaitTurn: func() error { return c.awaitHandshakeTurn(ctx) }}
		conn, principal, err = security.TLS(ctx, paced)
		paced.awaitTurn = nil
		return conn, err
	})
	if err != nil {
		return err
	}
	c.tls, c.stream = conn, conn
	c.in = newInput(conn, nil, c.server.cfg.Memory)
	c.in.encrypted = true
	if security.SASL == nil {
		c.Principal = principal
		security.Stats.Succeeded.Add(1)
		c.loginSucceeded(tlsMechanism)
	}
	return nil
}

func (c *Conn) loginSucceeded(mechanism string) {
	if report := c.server.cfg.OnLogin; report != nil {
		_, user, _ := strings.Cut(c.Principal, ":")
		report(c, mechanism, user, nil)
	}
}

// loginFailed reports a failure, waits for Security.FailureDelay and returns errLoginFailed.
func (c *Conn) loginFailed(ctx context.Context, mechanism, user string, cause error) error {
	security := &c.server.cfg.Security
	if c.session != nil && c.session.established {
		security.Stats.ReauthFailed.Add(1)
	} else {
		security.Stats.Failed.Add(1)
	}
	mechanism, user = clip(mechanism, maxLoggedName), clip(user, maxLoggedName)
	message := "SASL authentication failed"
	if mechanism == tlsMechanism && c.tls == nil {
		message = "TLS handshake failed"
	}
	line := c.log.Warn().Str("mechanism", mechanism)
	if user != "" {
		line.Str("user", user)
	}
	line.Str("error", clip(cause.Error(), maxLoggedCause)).Msg(message)
	if report := c.server.cfg.OnLogin; report != nil {
		report(c, mechanism, user, cause)
	}
	wait.Sleep(ctx, security.FailureDelay) // the connection ends in any case
	return errLoginFailed
}

// Limits in bytes on the text that an unauthenticated client can put into a log line.
const (
	maxLoggedName  = 256
	maxLoggedCause = 1024
)

func clip(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	return strings.ToValidUTF8(text[:limit], "") + "..."
}
