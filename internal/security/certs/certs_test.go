package certs

import (
	"crypto/tls"
	"errors"
	"maps"
	"strings"
	"testing"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/system"
	"github.com/klamm/klamm/internal/security/certs/certstest"
)

// with returns the settings, overridden by KEY=VALUE pairs. A bare key is removed.
func with(settings map[string]string, pairs ...string) config.Lookup {
	all := map[string]string{}
	maps.Copy(all, settings)
	for _, pair := range pairs {
		if key, value, ok := strings.Cut(pair, "="); ok {
			all[key] = value
		} else {
			delete(all, key)
		}
	}
	return config.FromMap(all)
}

func newServer(t *testing.T, get config.Lookup) *Server {
	t.Helper()
	s, err := NewServer(get)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func newClient(t *testing.T, get config.Lookup) *Client {
	t.Helper()
	c, err := NewClient(get)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// connect returns the principal, the client's view and the errors of both sides.
func connect(t *testing.T, c *Client, s *Server, host string) (principal string, state tls.ConnectionState, err error) {
	t.Helper()
	near, far, err := system.SocketPair()
	if err != nil {
		t.Fatal(err)
	}
	defer near.Close()
	done := make(chan error)
	go func() {
		var err error
		_, principal, err = s.Handshake(t.Context(), far)
		far.Close()
		done <- err
	}()
	conn, err := c.Handshake(t.Context(), near, host)
	if err == nil {
		state = conn.ConnectionState()
	}
	err = errors.Join(err, <-done)
	return principal, state, err
}

// wantError checks for an error that contains want, or for none if want is empty.
func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || err != nil && (!strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "S3cret")) {
		t.Errorf("got the error %v, want %q", err, want)
	}
}

func TestMutualTLSInEveryFormat(t *testing.T) {
	ca := certstest.NewCA(t, "root")
	issuer := ca.Intermediate(t, "issuer")
	for _, format := range []certstest.Format{certstest.JKS, certstest.PKCS12, certstest.PEM} {
		s := newServer(t, with(certstest.Settings(t, format, issuer.Issue(t, "node"), ca), "ssl.client.auth=required", "ssl.keystore.type"))
		c := newClient(t, with(certstest.Settings(t, format, issuer.Issue(t, "alice"), ca)))
		if principal, _, err := connect(t, c, s, "localhost"); principal != "User:CN=alice" || err != nil {
			t.Errorf("%s: got %q, %v", format, principal, err)
		}
		wantError(t, CheckTrust(c, s), "")
	}
}

func TestClientAuthentication(t *testing.T) {
	ca, impostor := certstest.NewCA(t, "root"), certstest.NewCA(t, "root")
	node := certstest.Settings(t, certstest.PEM, ca.Issue(t, "node"), ca)
	for _, test := range []struct {
		mode, rules    string
		id             *certstest.Identity
		principal, err string
	}{
		{"none", "DEFAULT", ca.Issue(t, "a"), Anonymous, ""},
		{"requested", "DEFAULT", nil, Anonymous, ""},
		{"requested", "RULE:^CN=(.*)$/$1/U", ca.Issue(t, "a"), "User:A", ""},
		{"requested", "DEFAULT", impostor.Issue(t, "a"), "", "unknown authority"},
		{"required", "DEFAULT", nil, "", "didn't provide a certificate"},
		{"required", "DEFAULT", ca.Issue(t, "a", certstest.Expired()), "", `"CN=a" is not accepted: x509: certificate has expired`},
		{"required", "RULE:^O=(.*)$/$1/", ca.Issue(t, "a"), "", `no rule matches the subject "CN=a"`},
	} {
		s := newServer(t, with(node, "ssl.client.auth="+test.mode, "ssl.principal.mapping.rules="+test.rules))
		c := newClient(t, with(certstest.Settings(t, certstest.PEM, test.id, ca)))
		principal, _, err := connect(t, c, s, "localhost")
		if wantError(t, err, test.err); principal != test.principal {
			t.Errorf("%+v: got %q", test, principal)
		}
		wantError(t, CheckTrust(c, s), test.err)
	}
}

func TestServerVerification(t *testing.T) {
	ca := certstest.NewCA(t, "root")
	const noHostCheck = "ssl.endpoint.identification.algorithm="
	for _, test := range []struct {
		id                 *certstest.Identity
		host, setting, err string
	}{
		{ca.Issue(t, "x"), "127.0.0.1", "", ""},
		{ca.Issue(t, "x", certstest.Hosts("*.example.test")), "a.example.test", "", ""},
		{ca.Issue(t, "node", certstest.Hosts()), "NODE", "", ""},
		{ca.Issue(t, "node", certstest.Hosts("127.0.0.1")), "node", "", ""},
		{ca.Issue(t, "node"), "node", "", "is not valid for node"},
		{ca.Issue(t, "127.0.0.1", certstest.Hosts()), "127.0.0.1", "", "is not valid for 127.0.0.1"},
		{ca.Issue(t, "node"), "", "", "is not valid for"},
		{ca.Issue(t, "node"), "other", noHostCheck, ""},
		{ca.Issue(t, "node", certstest.Expired()), "localhost", noHostCheck, "expired"},
		{certstest.NewCA(t, "other").Issue(t, "node"), "localhost", noHostCheck, "unknown authority"},
	} {
		s := newServer(t, with(certstest.Settings(t, certstest.PEM, test.id)))
		c := newClient(t, with(certstest.Settings(t, certstest.PEM, nil, ca), test.setting))
		_, _, err := connect(t, c, s, test.host)
		if wantError(t, err, test.err); test.setting == noHostCheck {
			wantError(t, CheckTrust(c, s), test.err)
		}
	}
}

func TestProtocolsAndSuites(t *testing.T) {
	ca := certstest.NewCA(t, "root")
	settings := certstest.Settings(t, certstest.PEM, ca.Issue(t, "node"), ca)
	const suite12 = "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384"
	for _, test := range []struct{ server, client, want, err string }{
		{"", "", "TLS 1.3", ""},
		{"ssl.enabled.protocols=TLSv1.2, TLSv1.1,TLSv1", "", "TLS 1.2", ""},
		{"", "ssl.protocol=TLSv1.2", "TLS 1.2", ""},
		{"ssl.enabled.protocols=TLSv1.3", "ssl.enabled.protocols=TLSv1.2", "", "unsupported versions"},
		{"ssl.cipher.suites=TLS_DHE_RSA_WITH_AES_256_GCM_SHA384," + suite12, "", "TLS 1.2 " + suite12, ""},
		{"ssl.cipher.suites=TLS_AES_256_GCM_SHA384," + suite12, "", "TLS 1.3 TLS_AES_256_GCM_SHA384", ""},
		{"ssl.cipher.suites=TLS_AES_256_GCM_SHA384", "ssl.protocol=TLSv1.2", "", "unsupported versions"},
		{"ssl.cipher.suites=TLS_AES_128_GCM_SHA256", "ssl.cipher.suites=TLS_AES_256_GCM_SHA384", "", "does not list"},
	} {
		_, state, err := connect(t, newClient(t, with(settings, test.client)), newServer(t, with(settings, test.server)), "localhost")
		wantError(t, err, test.err)
		if got := tls.VersionName(state.Version) + " " + tls.CipherSuiteName(state.CipherSuite); !strings.HasPrefix(got, test.want) {
			t.Errorf("%+v: got %s", test, got)
		}
	}
}

func TestPlainTextIsNamed(t *testing.T) {
	s := newServer(t, with(certstest.Settings(t, certstest.PEM, certstest.NewCA(t, "root").Issue(t, "node"))))
	near, far, err := system.SocketPair()
	if err != nil {
		t.Fatal(err)
	}
	defer near.Close()
	defer far.Close()
	if _, err := near.Write([]byte{0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 0, 0}); err != nil {
		t.Fatal(err)
	}
	_, _, err = s.Handshake(t.Context(), far)
	wantError(t, err, "the client does not use TLS")
}
