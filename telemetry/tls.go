package telemetry

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"net/http"
)

// ServeTLS is Serve over TLS. If config requires a client certificate, the health checks do not: the
// kubelet's probes cannot send one. A certificate that a client does send must be valid.
func (m *Metrics) ServeTLS(ctx context.Context, ln net.Listener, config *tls.Config) error {
	return m.Serve(ctx, tls.NewListener(ln, &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		chosen := config
		if config.GetConfigForClient != nil {
			own, err := config.GetConfigForClient(hello)
			if err != nil {
				return nil, err
			}
			chosen = cmp.Or(own, config)
		}
		optional, required := optionalClientAuth[chosen.ClientAuth]
		if required {
			chosen = chosen.Clone()
			chosen.ClientAuth = optional
			hello.Context().Value(clientAuthKey{}).(*clientAuth).required = true
		}
		return chosen, nil
	}}))
}

var optionalClientAuth = map[tls.ClientAuthType]tls.ClientAuthType{
	tls.RequireAndVerifyClientCert: tls.VerifyClientCertIfGiven,
	tls.RequireAnyClientCert:       tls.RequestClientCert,
}

// clientAuth is in each connection's context. The handshake writes it, before the first request.
type clientAuth struct{ required bool }

type clientAuthKey struct{}

func withClientAuth(ctx context.Context, _ net.Conn) context.Context {
	return context.WithValue(ctx, clientAuthKey{}, &clientAuth{})
}

// lacksCertificate reports whether the listener requires a certificate that the client has not sent.
func lacksCertificate(r *http.Request) bool {
	auth, ok := r.Context().Value(clientAuthKey{}).(*clientAuth)
	return ok && auth.required && len(r.TLS.PeerCertificates) == 0
}
