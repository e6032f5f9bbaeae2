package certs

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/system"
)

// Client is the TLS side of outgoing connections. It is safe for concurrent use.
type Client struct {
	stores
	checkHost bool
	trustsAny bool
}

// NewClient reads the ssl.* settings and the stores that they name; see NewServer.
// Without a trust store, it trusts the system's CAs.
func NewClient(get config.Lookup) (*Client, error) {
	c, v := &Client{}, values(get)
	algorithm, algorithmErr := v.choice("ssl.endpoint.identification.algorithm", "https", "ldaps", "")
	protocol, protocolErr := v.choice("ssl.protocol", "TLSv1.3", "TLSv1.2", "TLS")
	if err := errors.Join(c.open(v), algorithmErr, protocolErr); err != nil {
		return nil, err
	}
	c.checkHost = algorithm != ""
	if p := &c.settings.protocols; protocol == "TLSv1.2" && p.tls12 {
		p.tls13 = false
	}
	return c, nil
}

// TrustAnyServer turns the verification of servers off. It must precede the first Handshake.
func (c *Client) TrustAnyServer() { c.trustsAny = true }

// Handshake secures a connection to host, which has no port. It closes conn if ctx
// ends first; after other errors, the caller closes it. With TLS 1.3, a server's
// refusal of the client's certificate is the error of the first read.
func (c *Client) Handshake(ctx context.Context, conn net.Conn, host string) (*tls.Conn, error) {
	secured := tls.Client(conn, c.config(host, c.checkHost))
	err := secured.HandshakeContext(ctx)
	_, plainText := errors.AsType[tls.RecordHeaderError](err)
	switch {
	case err == nil:
		return secured, nil
	case plainText, errors.Is(err, io.EOF), errors.Is(err, system.ErrConnectionReset):
		return nil, fmt.Errorf("TLS handshake with %s (does the listener use TLS?): %w", host, err)
	}
	return nil, fmt.Errorf("TLS handshake with %s: %w", host, err)
}

func (c *Client) config(host string, checkHost bool) *tls.Config {
	m, config := c.current.Load(), c.settings.protocols.config()
	config.ServerName = host
	config.GetClientCertificate = func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		c.wasAsked.Store(true)
		return m.keyStore.selectKey(request)
	}
	// VerifyConnection replaces the built-in verification, which cannot omit the
	// host name or fall back to the common name.
	config.InsecureSkipVerify = true
	config.VerifyConnection = func(state tls.ConnectionState) error {
		if c.trustsAny {
			return c.settings.protocols.checkSuite(state)
		}
		leaf := state.PeerCertificates[0] // crypto/tls refuses a server without one
		p := asServer
		if strings.HasPrefix(tls.CipherSuiteName(state.CipherSuite), "TLS_RSA_") {
			p = asDecryptingServer
		}
		if err := m.roots.verify(state.PeerCertificates, p); err != nil {
			return fmt.Errorf("the server's certificate %q is not accepted: %w", Subject(leaf), err)
		}
		if checkHost && !MatchesHost(leaf, host) {
			return fmt.Errorf("the server's certificate %q with the alternative names %q is not valid for %s; "+
				"add that name to it, or set ssl.endpoint.identification.algorithm to an empty value", Subject(leaf), alternativeNames(leaf), host)
		}
		return c.settings.protocols.checkSuite(state)
	}
	return config
}

// selectKey returns the first key that the server can verify. crypto/tls would compare the
// names of the server's CAs byte by byte.
func (st store) selectKey(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
	accepted := make(map[string]bool)
	for _, name := range request.AcceptableCAs {
		accepted[canonicalName(name)] = true
	}
	hasAcceptedIssuer := func(der []byte) bool {
		cert, err := x509.ParseCertificate(der)
		return err == nil && accepted[canonicalName(cert.RawIssuer)]
	}
	anyIssuer := *request
	anyIssuer.AcceptableCAs = nil
	for _, key := range st.keys {
		if anyIssuer.SupportsCertificate(&key) == nil && (len(accepted) == 0 || slices.ContainsFunc(key.Certificate, hasAcceptedIssuer)) {
			return &key, nil
		}
	}
	return new(tls.Certificate), nil
}

// MatchesHost follows Java: the common name counts if the certificate has no DNS
// names, but never for an IP address, and a wildcard may be a part of the first label.
func MatchesHost(cert *x509.Certificate, host string) bool {
	names := x509.Certificate{DNSNames: slices.Clone(cert.DNSNames), IPAddresses: cert.IPAddresses}
	if len(names.DNSNames) == 0 && cert.Subject.CommonName != "" {
		names.DNSNames = []string{cert.Subject.CommonName}
	}
	label, _, _ := strings.Cut(strings.ToLower(host), ".")
	for i, name := range names.DNSNames {
		pattern, domain, _ := strings.Cut(strings.ToLower(name), ".")
		if prefix, suffix, wild := strings.Cut(pattern, "*"); wild && domain != "" {
			if rest, ok := strings.CutPrefix(label, prefix); ok && strings.HasSuffix(rest, suffix) {
				names.DNSNames[i] = "*." + domain
			}
		}
	}
	return names.VerifyHostname(host) == nil
}
