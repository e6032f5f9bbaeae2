package certs

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/security/namerules"
)

// Anonymous is the principal of a client that presents no certificate.
const Anonymous = "User:ANONYMOUS"

// clientAuthModes only ask for a certificate. The VerifyConnection of configFor verifies it.
var clientAuthModes = map[string]tls.ClientAuthType{
	"none": tls.NoClientCert, "requested": tls.RequestClientCert, "required": tls.RequireAnyClientCert,
}

// Server is the TLS side of one listener. It is safe for concurrent use.
type Server struct {
	stores
	clientAuth tls.ClientAuthType
	rules      *namerules.SubjectRules
}

// NewServer reads the ssl.* settings and the stores that they name. get takes
// keys without a listener prefix, and reports false for a key that is not set.
//
// As in Kafka, an expired certificate is not an error here: it must not keep a
// node from starting its other listeners.
func NewServer(get config.Lookup) (*Server, error) {
	s, v := &Server{stores: stores{isServer: true}}, values(get)
	mode, modeErr := v.choice("ssl.client.auth", "none", "requested", "required")
	s.clientAuth = clientAuthModes[mode]
	var rulesErr error
	if s.rules, rulesErr = namerules.ParseSubjectRules(v.text("ssl.principal.mapping.rules", "DEFAULT")); rulesErr != nil {
		rulesErr = fmt.Errorf("ssl.principal.mapping.rules: %w", rulesErr)
	}
	if err := errors.Join(s.open(v), modeErr, rulesErr); err != nil {
		return nil, err
	}
	if !s.settings.keyStore.isSet() {
		return nil, fmt.Errorf("a TLS listener needs a certificate; set %s, or %s and %s", keyStoreLocation, keyStoreKey, keyStoreChain)
	}
	return s, nil
}

// TLSConfig returns a configuration that follows Reload, for an HTTP server. The
// PeerCertificates of its connections are verified, although VerifiedChains is empty.
func (s *Server) TLSConfig() *tls.Config {
	return &tls.Config{GetConfigForClient: s.configFor, SessionTicketsDisabled: true}
}

func (s *Server) configFor(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	s.settings.protocols.hideUnlisted(hello)
	m, c := s.current.Load(), s.settings.protocols.config()
	c.Certificates, c.ClientAuth = m.keyStore.keys, s.clientAuth
	if m.roots != nil {
		c.ClientCAs = m.roots.hints
	}
	c.VerifyConnection = func(state tls.ConnectionState) error {
		if presented := state.PeerCertificates; len(presented) > 0 {
			if err := m.roots.verify(presented, asClient); err != nil {
				return &tls.CertificateVerificationError{UnverifiedCertificates: presented, Err: err}
			}
		}
		return s.settings.protocols.checkSuite(state)
	}
	return c, nil
}

// Handshake secures an accepted connection and returns the client's principal.
// It closes conn if ctx ends first; after other errors, the caller closes it. The
// error is io.EOF, wrapped, if the client left without an alert.
func (s *Server) Handshake(ctx context.Context, conn net.Conn) (*tls.Conn, string, error) {
	secured := tls.Server(conn, s.TLSConfig())
	if err := secured.HandshakeContext(ctx); err != nil {
		if _, ok := errors.AsType[tls.RecordHeaderError](err); ok {
			return nil, "", fmt.Errorf("the client does not use TLS; check its security.protocol: %w", err)
		}
		if bad, ok := errors.AsType[*tls.CertificateVerificationError](err); ok && len(bad.UnverifiedCertificates) > 0 {
			return nil, "", fmt.Errorf("the client's certificate %q is not accepted: %w", Subject(bad.UnverifiedCertificates[0]), bad.Err)
		}
		return nil, "", fmt.Errorf("TLS handshake: %w", err)
	}
	peer := secured.ConnectionState().PeerCertificates
	if len(peer) == 0 {
		return secured, Anonymous, nil
	}
	name, err := s.rules.Map(Subject(peer[0]))
	if err != nil {
		return nil, "", fmt.Errorf("ssl.principal.mapping.rules: %w", err)
	}
	return secured, "User:" + name, nil
}

// IsOwnPrincipal reports whether a client with a certificate of the server's own key store has a principal.
func (s *Server) IsOwnPrincipal(principal string) bool {
	return slices.ContainsFunc(s.current.Load().keyStore.keys, func(key tls.Certificate) bool {
		name, err := s.rules.Map(Subject(key.Leaf))
		return err == nil && principal == "User:"+name
	})
}

// CheckReplacement reports why next must not replace s after a config change. It
// applies Kafka's rules, and also refuses a certificate that is not valid now, or that the peers would refuse.
func (s *Server) CheckReplacement(next *Server) error {
	if !s.settings.trustStore.isSet() && next.settings.trustStore.isSet() {
		return errors.New("cannot add a trust store to a listener that has none; add it to the configuration file and restart the node")
	}
	was, is := s.current.Load(), next.current.Load()
	if err := cmp.Or(next.settings.checkKeys(was, is), next.checkPeers(was, is)); err != nil {
		return err
	}
	return next.settings.checkCount(len(was.keyStore.keys)+len(was.keyStore.trusted), len(is.keyStore.keys)+len(is.keyStore.trusted), "entries")
}
