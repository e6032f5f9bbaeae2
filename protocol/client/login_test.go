package client_test

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	transport "github.com/klamm/klamm/internal/base/dial"
	"github.com/klamm/klamm/internal/base/login"
	"github.com/klamm/klamm/internal/security/certs/certstest"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
	"github.com/klamm/klamm/protocol/server"
)

// anyUser is PLAIN with the password "secret".
type anyUser struct{}

func (anyUser) Name() string          { return "PLAIN" }
func (anyUser) Start() login.Exchange { return anyUser{} }

func (anyUser) Step(_ context.Context, message []byte) ([]byte, *login.Identity, error) {
	if !strings.HasSuffix(string(message), "\x00secret") {
		return nil, nil, &login.Failure{Message: "refused", Cause: errors.New("wrong password")}
	}
	return nil, &login.Identity{Principal: "User:ann"}, nil
}

// serveSecured runs a SASL_SSL server, and returns how to connect with a password.
func serveSecured(t *testing.T, maxSession time.Duration) (addr string, with func(password string) client.Config, stats *server.LoginStats) {
	ca := certstest.NewCA(t, "ca")
	config := &tls.Config{Certificates: []tls.Certificate{ca.Issue(t, "node").TLS()}}
	security := server.Security{
		Stats: new(server.LoginStats),
		SASL:  func() []server.Mechanism { return []server.Mechanism{{Mechanism: anyUser{}, MaxSession: maxSession}} },
		TLS: func(ctx context.Context, nc net.Conn) (*tls.Conn, string, error) {
			conn := tls.Server(nc, config)
			return conn, server.Anonymous, conn.HandshakeContext(ctx)
		},
	}
	dialer := &transport.Dialer{TLS: func(ctx context.Context, nc net.Conn, host string) (*tls.Conn, error) {
		conn := tls.Client(nc, &tls.Config{RootCAs: ca.Pool(), ServerName: host})
		return conn, conn.HandshakeContext(ctx)
	}}
	addr = serveWith(t, server.Config{Security: security}, server.API{Key: 10, Min: 0, Max: 3, Handle: echoGroup})
	return addr, func(password string) client.Config {
		return client.Config{Dialer: dialer, SASL: plain.Auth{User: "ann", Pass: password}.AsMechanism()}
	}, security.Stats
}

func TestWrongPasswordIsAuthenticationFailure(t *testing.T) {
	addr, with, _ := serveSecured(t, 0)
	if _, err := client.Dial(t.Context(), addr, with("wrong")); !client.IsAuthenticationFailure(err) || !errors.Is(err, protocol.ErrSASLAuthenticationFailed) {
		t.Errorf("wrong password: %v", err)
	}
	if _, err := client.Dial(t.Context(), serve(t), with("secret")); err == nil || client.IsAuthenticationFailure(err) {
		t.Errorf("a peer that only closes the connection: %v", err)
	}
}

// The connections are idle until their sessions have expired, and then renew them once.
func TestExpiredLoginIsRenewed(t *testing.T) {
	const session = 2 * time.Second
	addr, with, stats := serveSecured(t, session)
	var all sync.WaitGroup
	for serial, callers := range map[bool]int{true: 1, false: 20} {
		cfg := with("secret")
		cfg.Serial = serial
		c, err := client.Dial(t.Context(), addr, cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		for range callers {
			all.Go(func() {
				time.Sleep(session)
				resp, err := c.Request(t.Context(), &kmsg.FindCoordinatorRequest{CoordinatorKey: "key"})
				if err != nil || resp.(*kmsg.FindCoordinatorResponse).Host != "key" {
					t.Errorf("%v, %v", resp, err)
				}
			})
		}
	}
	all.Wait()
	if n := stats.Reauthenticated.Load(); n != 2 {
		t.Errorf("%d renewals on two connections", n)
	}
}

func TestAbandonedRequestsLeaveTLSUsable(t *testing.T) {
	addr, with, _ := serveSecured(t, 0)
	c, err := client.Dial(t.Context(), addr, with("secret"))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for i := range 200 {
		ctx, cancel := context.WithTimeout(t.Context(), time.Duration(i)*time.Microsecond/4)
		_, _ = c.Request(ctx, kmsg.NewPtrFindCoordinatorRequest())
		cancel()
	}
	if _, err := c.Request(t.Context(), kmsg.NewPtrFindCoordinatorRequest()); err != nil {
		t.Error(err)
	}
}
