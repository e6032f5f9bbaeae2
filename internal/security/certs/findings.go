package certs

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/klamm/klamm/internal/base/finding"
)

// maxListed bounds the certificates that one finding names. A bundle of public CAs has many.
const maxListed = 5

// Findings reports skipped entries, and certificates that clients will refuse.
func (s *Server) Findings() []finding.Finding { return s.findings(asServer, "clients") }

// Findings reports skipped entries, and certificates that servers will refuse.
func (c *Client) Findings() []finding.Finding { return c.findings(asClient, "servers that ask for it") }

func (s *stores) findings(p purpose, peers string) []finding.Finding {
	m, keys, trust := s.current.Load(), s.settings.keyStore, s.settings.trustStore
	var all []finding.Finding
	for _, err := range m.keyStore.skipped {
		all = append(all, finding.New(finding.Warning, "%s: skipped %v", keys, err))
	}
	for _, err := range m.trustSkipped {
		all = append(all, finding.New(finding.Warning, "%s: skipped %v", trust, err))
	}
	for _, key := range m.keyStore.keys {
		if err := p.check(key.Leaf); err != nil && !m.roots.contains(key.Leaf) {
			// Most brokers have a server's certificate, and log in to their peers with SASL.
			level := finding.Warning
			if p.name == asClient.name && !s.settings.asksForCertificates {
				level = finding.Note
			}
			all = append(all, finding.New(level, "%s: %s refuse the certificate %q: %v", keys, peers, Subject(key.Leaf), err))
		}
		if err := m.checkChain(key); err != nil {
			all = append(all, finding.New(finding.Warning, "%s: %v", keys, err))
		}
	}
	if m.roots == nil {
		return all
	}
	if names := subjects(m.roots.certs, func(c *x509.Certificate) bool { return time.Now().After(c.NotAfter) }); names != "" {
		all = append(all, finding.New(finding.Note, "%s: expired certificates stay trusted, as in Kafka, but clients that use OpenSSL or Go refuse them; renew or remove %s", trust, names))
	}
	if names := subjects(m.roots.certs, func(c *x509.Certificate) bool { return extension(c, oidNameConstraints) != nil }); names != "" {
		all = append(all, finding.New(finding.Note, "%s: klamm applies the name constraints of trusted certificates, which Kafka ignores; check the alternative names that are issued by %s", trust, names))
	}
	return all
}

// checkChain reports why klamm would refuse a key's chain, whoever its root is.
func (m *material) checkChain(key tls.Certificate) error {
	var chain []*x509.Certificate
	for _, der := range key.Certificate {
		i := slices.IndexFunc(m.keyStore.chains, func(c *x509.Certificate) bool { return bytes.Equal(c.Raw, der) })
		if i < 0 || isSelfIssued(m.keyStore.chains[i]) || m.roots.contains(m.keyStore.chains[i]) {
			break
		}
		cert := m.keyStore.chains[i]
		if err := cmp.Or(checkSignatureAlgorithm(cert), checkConstraintTypes(cert)); err != nil {
			return err
		}
		chain = append(chain, cert)
	}
	return checkSubjectConstraints(chain)
}

// subjects lists the certificates that match, or returns "".
func subjects(certs []*x509.Certificate, matches func(*x509.Certificate) bool) string {
	var names []string
	for _, cert := range certs {
		if matches(cert) {
			names = append(names, fmt.Sprintf("%q", Subject(cert)))
		}
	}
	if len(names) > maxListed {
		names = append(names[:maxListed], fmt.Sprintf("and %d more", len(names)-maxListed))
	}
	return strings.Join(names, ", ")
}
