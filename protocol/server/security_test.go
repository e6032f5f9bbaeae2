package server

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/login"
	"github.com/klamm/klamm/internal/security/certs/certstest"
	"github.com/klamm/klamm/protocol"
)

// nameMechanism accepts "user NAME", "token NAME" and "expired NAME", and replies to "more".
type nameMechanism string

func (m nameMechanism) Name() string          { return string(m) }
func (m nameMechanism) Start() login.Exchange { return m }

func (nameMechanism) Step(_ context.Context, message []byte) ([]byte, *login.Identity, error) {
	switch kind, name, _ := strings.Cut(string(message), " "); kind {
	case "more", "":
		return []byte("challenge"), nil, nil
	case "user", "token":
		return nil, &login.Identity{Principal: "User:" + name, Token: kind == "token"}, nil
	case "expired":
		return nil, &login.Identity{Principal: "User:" + name, Expires: time.Now().Add(-time.Hour)}, nil
	case "panic":
		panic("a bug in a parser")
	}
	return nil, nil, &login.Failure{User: string(message), Message: "refused", Cause: errors.New("wrong password")}
}

// saslListener serves connections over pipes, so that tests can use synctest's clock.
type saslListener struct {
	t      testing.TB
	server *Server
	stats  LoginStats
	log    bytes.Buffer
	served []string // the principals of the requests and handovers that got through
	conns  sync.WaitGroup
}

const (
	testSession = time.Minute
	testPreface = "\xcbKLM"
)

func newSASLListener(t testing.TB, maxSession, failureDelay time.Duration) *saslListener {
	l := &saslListener{t: t}
	cfg := Config{
		Security: Security{Stats: &l.stats, FailureDelay: failureDelay, MaxLoginFrame: 10_000, SASL: func() []Mechanism {
			return []Mechanism{{nameMechanism("A"), maxSession}, {nameMechanism("B"), maxSession}}
		}},
		Preface: []byte(testPreface),
		Handover: func(nc net.Conn) {
			l.served = append(l.served, "handover")
			_ = nc.Close()
		},
		AdmitHandover: func(c *Conn) bool { return c.Principal == "User:node" },
	}
	apis := append(SASLAPIs(), apiVersions(empty), metadata(func(ctx context.Context, req *Request) Answer {
		who := req.Conn.Principal
		if req.Conn.TokenAuthenticated {
			who += " by token"
		}
		l.served = append(l.served, who)
		return empty(ctx, req)
	}))
	var err error
	if l.server, err = New(cfg, apis, zerolog.New(&l.log).Level(zerolog.InfoLevel)); err != nil {
		t.Fatal(err)
	}
	return l
}

func (l *saslListener) connect() *peer {
	ours, theirs := net.Pipe()
	l.server.serve(context.Background(), theirs, &l.conns)
	return newPeer(l.t, ours)
}

func handshakeFrame(version int16, mechanism string) []byte {
	return encode(1, &kmsg.SASLHandshakeRequest{Version: version, Mechanism: mechanism})
}

func authenticateFrame(message string) []byte {
	return encode(1, &kmsg.SASLAuthenticateRequest{Version: 1, SASLAuthBytes: []byte(message)})
}

func tokenFrame(token string) []byte {
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(token))), token...)
}

// step is one thing that a client does, and the server's reaction.
type step struct {
	wait time.Duration // before sending
	send []byte
	want string // the start of the response without its size and correlation id
}

// The end of the connection, and a response without an error.
const (
	wantClosed = "closed"
	wantOK     = "\x00\x00"
)

func wantCode(err protocol.Error) string {
	return string(binary.BigEndian.AppendUint16(nil, uint16(err)))
}

func TestSASLStateMachine(t *testing.T) {
	request := encode(1, metadataRequest())
	hello := step{send: handshakeFrame(1, "A"), want: wantOK}
	as := func(message string, rest ...step) []step {
		return append([]step{hello, {send: authenticateFrame(message), want: wantOK}}, rest...)
	}
	served, refused := step{send: request}, step{send: request, want: wantClosed}
	failed := wantCode(protocol.ErrSASLAuthenticationFailed)
	for name, test := range map[string]struct {
		noExpiry bool
		steps    []step
		served   []string
		logged   string
	}{
		"ApiVersions, then two rounds": {steps: []step{
			{send: encode(1, &kmsg.ApiVersionsRequest{})},
			hello,
			{send: authenticateFrame("more"), want: wantOK},
			{send: authenticateFrame("user ann"), want: wantOK},
			served,
		}, served: []string{"User:ann"}},
		"delegation token":         {steps: as("token ann", served), served: []string{"User:ann by token"}},
		"request before the login": {steps: []step{refused}, logged: "unexpected Metadata request"},
		"request in the middle":    {steps: as("more", refused), logged: "unexpected Metadata request"},
		"no handshake":             {steps: []step{{send: authenticateFrame("user ann"), want: wantClosed}}, logged: "unexpected SaslAuthenticate"},
		"unknown mechanism": {
			steps:  []step{{send: handshakeFrame(1, "C"), want: wantCode(protocol.ErrUnsupportedSASLMechanism)}, {send: hello.send, want: wantClosed}},
			logged: "not enabled",
		},
		"ApiVersions after the handshake": {
			steps:  []step{hello, {send: encode(1, &kmsg.ApiVersionsRequest{}), want: wantCode(protocol.ErrIllegalSASLState)}, refused},
			logged: "unexpected ApiVersions",
		},
		"two handshakes": {steps: []step{hello, {send: hello.send, want: wantCode(protocol.ErrIllegalSASLState)}, refused}, logged: "second SaslHandshake"},
		"client ignores a failure": {
			steps: []step{hello, {send: slices.Concat(authenticateFrame("ann"), authenticateFrame("user ann"), request), want: failed}, refused}, logged: "wrong password",
		},
		"mechanism panics":         {steps: []step{hello, {send: authenticateFrame("panic"), want: failed}, refused}, logged: "panicked"},
		"large login frame":        {steps: []step{hello, {send: authenticateFrame("user " + strings.Repeat("a", 10_000)), want: wantClosed}}, logged: "sasl.server.max.receive.size"},
		"long name is cut":         {steps: []step{hello, {send: authenticateFrame(strings.Repeat("a", 9000)), want: failed}}, logged: `aaa..."`},
		"slow login":               {steps: []step{hello, {wait: 31 * time.Second, send: authenticateFrame("user ann"), want: wantClosed}}, logged: "did not finish within 30s"},
		"silent probe":             {steps: []step{{wait: 31 * time.Second, send: hello.send, want: wantClosed}}},
		"handshake without expiry": {noExpiry: true, steps: as("user ann", step{send: hello.send, want: wantCode(protocol.ErrIllegalSASLState)}, served), served: []string{"User:ann"}},

		"expired session":    {steps: as("user ann", served, step{wait: testSession + 1, send: request, want: wantClosed}), served: []string{"User:ann"}},
		"expired credential": {noExpiry: true, steps: as("expired ann", refused)},
		"renewal after expiry": {
			steps:  as("user ann", step{wait: 2 * testSession, send: hello.send, want: wantOK}, step{send: authenticateFrame("user ann"), want: wantOK}, served),
			served: []string{"User:ann"},
		},
		"two renewals in a second": {steps: as("user ann", as("user ann", step{send: hello.send, want: wantCode(protocol.ErrIllegalSASLState)})...)},
		"request during a renewal": {steps: as("user ann", hello, refused), logged: "unexpected Metadata request"},
		"renewal as another user":  {steps: as("user ann", hello, step{send: authenticateFrame("user bob"), want: failed}, refused), logged: "Cannot change principals"},
		"renewal with another mechanism": {
			steps:  as("user ann", step{send: handshakeFrame(1, "B"), want: wantOK}, step{send: authenticateFrame("user ann"), want: failed}, refused),
			logged: "Cannot change the SASL mechanism",
		},

		"preface of a node":        {steps: as("user node", step{send: []byte(testPreface), want: wantClosed}), served: []string{"handover"}},
		"preface of a user":        {steps: as("user ann", step{send: []byte(testPreface), want: wantClosed})},
		"preface after expiry":     {steps: as("expired node", step{send: []byte(testPreface), want: wantClosed})},
		"preface before the login": {steps: []step{{send: []byte(testPreface), want: wantClosed}}, logged: "size out of range"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				session := testSession
				if test.noExpiry {
					session = 0
				}
				l := newSASLListener(t, session, time.Second)
				p := l.connect()
				for i, s := range test.steps {
					time.Sleep(s.wait)
					go func() { _, _ = p.Write(s.send) }() // a pipe blocks until all is read
					if s.want == wantClosed {
						p.expectClosed()
					} else if body := p.expect(1); !strings.HasPrefix(string(body), s.want) {
						t.Fatalf("step %d: response % x, want % x", i, body, s.want)
					}
				}
				_ = p.Close()
				l.conns.Wait()
				if !slices.Equal(l.served, test.served) {
					t.Errorf("served %q, want %q", l.served, test.served)
				}
				failures, want := l.stats.Failed.Load()+l.stats.ReauthFailed.Load(), int64(min(len(test.logged), 1))
				log := l.log.String()
				if failures != want || int64(strings.Count(log, "SASL authentication failed")) != want || !strings.Contains(log, test.logged) {
					t.Errorf("%d failures, want %d with %q; log: %s", failures, want, test.logged, log)
				}
			})
		})
	}
}

func TestLoginTiming(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newSASLListener(t, testSession, time.Second)
		for message, want := range map[string]struct {
			delay      time.Duration
			lifetimeMs int64
		}{"user ann": {0, testSession.Milliseconds()}, "wrong": {time.Second, 0}} {
			p := l.connect()
			_, _ = p.Write(handshakeFrame(1, "A"))
			p.expect(1)
			start, resp := time.Now(), kmsg.SASLAuthenticateResponse{Version: 1}
			_, _ = p.Write(authenticateFrame(message))
			if err := resp.ReadFrom(p.expect(1)); err != nil || time.Since(start) != want.delay || resp.SessionLifetimeMillis != want.lifetimeMs {
				t.Errorf("%s: %+v, %v after %v", message, resp, err, time.Since(start))
			}
			_ = p.Close()
			l.conns.Wait()
		}
	})
}

func TestHandshakeV0TakesBareTokens(t *testing.T) {
	l := newSASLListener(t, 0, 0)
	for last, accepted := range map[string]bool{"user ann": true, "wrong": false} {
		p := l.connect()
		_, _ = p.Write(handshakeFrame(0, "A"))
		p.expect(1)
		exchange := func(token, reply string) {
			_, _ = p.Write(tokenFrame(token))
			got := make([]byte, 4+len(reply))
			if _, err := io.ReadFull(p.r, got); err != nil || !bytes.Equal(got, tokenFrame(reply)) {
				t.Fatalf("reply to %q: %q, %v", token, got, err)
			}
		}
		exchange("", "challenge")
		if accepted {
			exchange(last, "")
			p.send(2, metadataRequest())
			p.expect(2)
		} else {
			_, _ = p.Write(tokenFrame(last))
			p.expectClosed()
		}
		_ = p.Close()
		l.conns.Wait()
	}
	if !slices.Equal(l.served, []string{"User:ann"}) || l.stats.WithoutReauth.Load() != 1 {
		t.Errorf("served %q; %d logins without re-authentication", l.served, l.stats.WithoutReauth.Load())
	}
}

// FuzzBeforeLogin checks that no bytes get a request served without a successful login.
func FuzzBeforeLogin(f *testing.F) {
	request := encode(1, metadataRequest())
	f.Add(slices.Concat(encode(1, &kmsg.ApiVersionsRequest{Version: 3}), handshakeFrame(1, "A"), authenticateFrame("user ann"), request))
	f.Add(slices.Concat(handshakeFrame(0, "B"), tokenFrame(""), tokenFrame("wrong"), request))
	f.Add(slices.Concat(handshakeFrame(1, "A"), authenticateFrame("more"), []byte(testPreface)))
	f.Fuzz(func(t *testing.T, input []byte) {
		l := newSASLListener(t, testSession, 0)
		p := l.connect()
		var drained sync.WaitGroup
		drained.Go(func() { _, _ = io.Copy(io.Discard, p.Conn) })
		_, _ = p.Write(input)
		_, _ = p.Write([]byte{0}) // returns once the input has been handled
		_ = p.Close()
		drained.Wait()
		l.conns.Wait()
		if len(l.served) > 0 && (l.stats.Succeeded.Load() != 1 || l.stats.Failed.Load() > 0) {
			t.Fatalf("served %q without a login", l.served)
		}
		if strings.Contains(l.log.String(), "decoding a request panicked") {
			t.Fatal(l.log.String())
		}
	})
}

// withTLS returns a listener's security, and the configuration of its clients.
func withTLS(t testing.TB) (Security, *tls.Config) {
	ca := certstest.NewCA(t, "ca")
	config := &tls.Config{Certificates: []tls.Certificate{ca.Issue(t, "node").TLS()}}
	return Security{Stats: new(LoginStats), TLS: func(ctx context.Context, nc net.Conn) (*tls.Conn, string, error) {
		conn := tls.Server(nc, config)
		return conn, "User:CN=ann", conn.HandshakeContext(ctx)
	}}, &tls.Config{RootCAs: ca.Pool(), ServerName: "localhost"}
}

func connectTLS(t testing.TB, addr string, config *tls.Config) *peer {
	return newPeer(t, tls.Client(connect(t, addr).Conn, config))
}

func TestStalledTLSHandshakeIsClosed(t *testing.T) {
	security, _ := withTLS(t)
	security.LoginTimeout = 300 * time.Millisecond
	var failures atomic.Int32
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	silent, stalled := connect(t, ln.Addr().String()), connect(t, ln.Addr().String())
	stalled.sendHex(false, "16 03 01")
	_, stop := serveOn(t, Config{Security: security, OnLogin: func(_ *Conn, _, _ string, err error) {
		if err != nil && strings.Contains(err.Error(), "did not finish") {
			failures.Add(1)
		}
	}}, ln)
	silent.expectClosed()
	stalled.expectClosed()
	stop()
	if failures.Load() != 1 || security.Stats.Failed.Load() != 1 {
		t.Errorf("%d failures reported and %d counted, want one: the silent connection is a probe", failures.Load(), security.Stats.Failed.Load())
	}
}
