package clientfile

import (
	"crypto/tls"
	"net"
	"testing"

	"github.com/klamm/klamm/internal/security/certs/certstest"
)

func TestNewConnectionPresentsARenewedCertificate(t *testing.T) {
	ca := certstest.NewCA(t, "root")
	first, renewed := ca.Issue(t, "console"), ca.Issue(t, "console")
	p := Properties(certstest.Settings(t, certstest.PEM, first, ca))
	p[ProtocolKey] = "SSL"
	cfg, err := p.Connection("")
	if err != nil {
		t.Fatal(err)
	}
	serverConfig := &tls.Config{Certificates: []tls.Certificate{ca.Issue(t, "node").TLS()}, ClientAuth: tls.RequireAnyClientCert, SessionTicketsDisabled: true}
	for _, want := range []*certstest.Identity{first, renewed} {
		certstest.WriteFile(t, p["ssl.keystore.location"], want.KeyStore(t, certstest.PEM))
		near, far := net.Pipe()
		defer near.Close()
		server, served := tls.Server(far, serverConfig), make(chan error, 1)
		go func() { served <- server.Handshake() }()
		if _, err := cfg.Dialer.TLS(t.Context(), near, "localhost"); err != nil {
			t.Fatal(err)
		}
		if err := <-served; err != nil || !server.ConnectionState().PeerCertificates[0].Equal(want.Cert) {
			t.Errorf("the client has presented another certificate; error %v", err)
		}
	}
}
