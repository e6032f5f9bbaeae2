package certs

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/internal/security/certs/certstest"
)

func expectServed(t *testing.T, c *Client, s *Server, id *certstest.Identity) {
	t.Helper()
	if _, state, err := connect(t, c, s, "localhost"); err != nil || !state.PeerCertificates[0].Equal(id.Cert) {
		t.Errorf("the server does not present the expected certificate; error %v", err)
	}
	if expiry, lifetime := s.Expiry(); !expiry.Equal(id.Cert.NotAfter) || !expiry.Add(-lifetime).Equal(id.Cert.NotBefore) {
		t.Errorf("the expiry is %s after %s, want %s", expiry, lifetime, id.Cert.NotAfter)
	}
}

func expectReload(t *testing.T, s interface{ Reload() (bool, error) }, wantChanged bool, wantErr string) {
	t.Helper()
	changed, err := s.Reload()
	if wantError(t, err, wantErr); changed != wantChanged {
		t.Errorf("Reload reported %t", changed)
	}
}

func TestBadFilesLeaveTheOldCertificateServing(t *testing.T) {
	ca := certstest.NewCA(t, "root")
	first, second := ca.Issue(t, "node"), ca.Issue(t, "node", certstest.ValidFor(time.Hour))
	settings := certstest.Settings(t, certstest.PEM, first, ca)
	path := settings[keyStoreLocation]
	s, c := newServer(t, with(settings)), newClient(t, with(settings))
	s.BetweenNodes = true
	expectReload(t, s, false, "")
	for want, data := range map[string][]byte{
		"empty":             nil,
		"not in the format": []byte("garbage"),
		"truncated":         second.KeyStore(t, certstest.PEM)[:500],
		"does not match":    append(first.KeyPEM(t), second.ChainPEM()...),
		"expired at":        ca.Issue(t, "node", certstest.Expired()).KeyStore(t, certstest.PEM),
		allowDNChanges:      ca.Issue(t, "other").KeyStore(t, certstest.PEM),
		allowSANChanges:     ca.Issue(t, "node", certstest.Hosts("localhost")).KeyStore(t, certstest.PEM),
		"no longer trusts":  certstest.NewCA(t, "other").Issue(t, "node").KeyStore(t, certstest.PEM),
	} {
		certstest.WriteFile(t, path, data)
		expectReload(t, s, false, want)
		expectReload(t, s, false, want)
		expectServed(t, c, s, first)
	}
	certstest.WriteFile(t, path, first.KeyStore(t, certstest.PEM))
	expectReload(t, s, false, "")

	// Kubernetes replaces a secret by swapping a symbolic link.
	target := certstest.WriteFile(t, filepath.Join(t.TempDir(), "next"), second.KeyStore(t, certstest.PEM))
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	expectReload(t, s, false, "no such file")
	if err := os.Symlink(target, path); err != nil {
		t.Fatal(err)
	}
	expectReload(t, s, true, "")
	expectReload(t, s, false, "")
	expectServed(t, c, s, second)
}

func TestCertificateIsLoadedOnceItIsValid(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := certstest.NewCA(t, "root")
		settings := certstest.Settings(t, certstest.JKS, ca.Issue(t, "node", certstest.Expired()), ca)
		s := newServer(t, with(settings))
		early := ca.Issue(t, "node", func(c *x509.Certificate) { c.NotBefore = time.Now().Add(time.Minute) })
		certstest.WriteFile(t, settings[keyStoreLocation], early.KeyStore(t, certstest.JKS))
		expectReload(t, s, false, "not valid before")
		time.Sleep(time.Minute)
		expectReload(t, s, true, "")
	})
}

func TestCAIsRotatedInThreeSteps(t *testing.T) {
	old, next := certstest.NewCA(t, "old"), certstest.NewCA(t, "next")
	settings := certstest.Settings(t, certstest.PKCS12, old.Issue(t, "node"), old)
	s, c := newServer(t, with(settings, "ssl.client.auth=required")), newClient(t, with(settings))
	s.BetweenNodes, c.BetweenNodes = true, true
	stale := newClient(t, with(certstest.Settings(t, certstest.PEM, old.Issue(t, "client"), old, next)))
	for _, step := range []struct {
		key  string
		data []byte
	}{
		{trustStoreLocation, certstest.TrustStore(t, certstest.PKCS12, old, next)},
		{keyStoreLocation, next.Issue(t, "node").KeyStore(t, certstest.PKCS12)},
		{trustStoreLocation, certstest.TrustStore(t, certstest.PKCS12, next)},
	} {
		wantError(t, CheckTrust(stale, s), "")
		certstest.WriteFile(t, settings[step.key], step.data)
		expectReload(t, s, true, "")
		wantError(t, CheckTrust(c, s), "")
		expectReload(t, c, true, "")
		wantError(t, CheckTrust(c, s), "")
	}
	wantError(t, CheckTrust(stale, s), "certificate")
}

func TestReplacementRules(t *testing.T) {
	ca := certstest.NewCA(t, "root")
	s := newServer(t, with(certstest.Settings(t, certstest.PEM, ca.Issue(t, "localhost", certstest.Hosts("a")))))
	settings := func(name string, options ...certstest.Option) map[string]string {
		return certstest.Settings(t, certstest.JKS, ca.Issue(t, name, options...))
	}
	for _, test := range []struct {
		settings     map[string]string
		setting, err string
	}{
		{settings("LocalHost", certstest.Hosts("b", "a")), "", ""},
		{settings("other", certstest.Hosts("a")), "", allowDNChanges},
		{settings("other", certstest.Hosts("a")), allowDNChanges + "=true", ""},
		{settings("localhost"), allowDNChanges + "=true", allowSANChanges},
		{settings("localhost"), allowSANChanges + "=true", ""},
		{settings("localhost", certstest.Hosts("a"), certstest.Expired()), "", "expired"},
		{settings("localhost", certstest.Hosts("a")), trustStore("ca.pem"), "cannot add a trust store"},
		{map[string]string{keyStoreLocation: "testdata/node.p12", keyStorePassword: certstest.Password}, allowSANChanges + "=true", "entries changes from 1 to 2"},
	} {
		wantError(t, s.CheckReplacement(newServer(t, with(test.settings, test.setting))), test.err)
	}
}

func TestHTTPServerRequiresClientCertificates(t *testing.T) {
	ca := certstest.NewCA(t, "root")
	s := newServer(t, with(certstest.Settings(t, certstest.PEM, ca.Issue(t, "node"), ca), "ssl.client.auth=required"))
	web := httptest.NewUnstartedServer(http.NotFoundHandler())
	web.Listener = tls.NewListener(web.Listener, s.TLSConfig())
	web.Start()
	defer web.Close()
	for _, identities := range [][]tls.Certificate{nil, {ca.Issue(t, "scraper").TLS()}} {
		client := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: ca.Pool(), Certificates: identities}, DisableKeepAlives: true}}
		resp, err := client.Get("https://" + web.Listener.Addr().String())
		if err == nil {
			resp.Body.Close()
		}
		if (err == nil) != (identities != nil) {
			t.Errorf("with %d certificates: %v", len(identities), err)
		}
	}
}

func TestRenewalMustKeepTheUsagesThatPeersCheck(t *testing.T) {
	ca := certstest.NewCA(t, "root")
	only := func(usage x509.ExtKeyUsage) certstest.Option {
		return func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{usage} }
	}
	for name, tt := range map[string]struct {
		isBetweenNodes       bool
		clientAuth           string
		usage                x509.ExtKeyUsage
		serverErr, clientErr string
	}{
		"nodes that ask for certificates": {true, "required", x509.ExtKeyUsageServerAuth, "lacks clientAuth", "lacks clientAuth"},
		"nodes that log in with SASL":     {true, "none", x509.ExtKeyUsageServerAuth, "", ""},
		"a client that has been asked":    {false, "required", x509.ExtKeyUsageServerAuth, "", "lacks clientAuth"},
		"a server without serverAuth":     {false, "none", x509.ExtKeyUsageClientAuth, "lacks serverAuth", ""},
	} {
		t.Run(name, func(t *testing.T) {
			settings := certstest.Settings(t, certstest.PEM, ca.Issue(t, "node"), ca)
			settings["ssl.client.auth"] = tt.clientAuth
			s, c := newServer(t, with(settings)), newClient(t, with(settings))
			s.BetweenNodes, c.BetweenNodes = tt.isBetweenNodes, tt.isBetweenNodes
			if _, _, err := connect(t, c, s, "localhost"); err != nil {
				t.Fatal(err)
			}
			certstest.WriteFile(t, settings[keyStoreLocation], ca.Issue(t, "node", only(tt.usage)).KeyStore(t, certstest.PEM))
			replacement := newServer(t, with(settings))
			replacement.BetweenNodes = tt.isBetweenNodes
			wantError(t, s.CheckReplacement(replacement), tt.serverErr)
			expectReload(t, s, tt.serverErr == "", tt.serverErr)
			expectReload(t, c, tt.clientErr == "", tt.clientErr)
		})
	}
}
