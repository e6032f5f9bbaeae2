package certs

import (
	"crypto/tls"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// javaSuite matches the names of Java's TLS 1.2 suites. Those that Go lacks are
// skipped, which only narrows the choice.
var javaSuite = regexp.MustCompile(`^(TLS_EMPTY_RENEGOTIATION_INFO_SCSV|(TLS|SSL)_(RSA|DHE_(RSA|DSS)|ECDHE?_(RSA|ECDSA))_WITH_` +
	`(AES_(128|256)_(GCM|CBC)|CHACHA20_POLY1305|3DES_EDE_CBC|RC4_128)_SHA(256|384)?)$`)

// protocols are the TLS versions and cipher suites that connections may use.
type protocols struct {
	tls12, tls13 bool
	suites       []uint16 // of both versions; nil for Go's defaults
}

func readProtocols(v values) (protocols, error) {
	names := v.list("ssl.enabled.protocols")
	p := protocols{tls12: len(names) == 0, tls13: len(names) == 0}
	for _, name := range names {
		switch name {
		case "TLSv1.3":
			p.tls13 = true
		case "TLSv1.2":
			p.tls12 = true
		case "TLSv1.1", "TLSv1", "SSLv3", "SSLv2Hello": // Java accepts the names, but has disabled the versions
		default:
			return p, fmt.Errorf("ssl.enabled.protocols names the unknown version %q; expected TLSv1.2 or TLSv1.3", name)
		}
	}
	if !p.tls12 && !p.tls13 {
		return p, errors.New("ssl.enabled.protocols lists only obsolete versions; add TLSv1.2 or TLSv1.3")
	}
	if names := v.list("ssl.cipher.suites"); len(names) > 0 {
		return p.withSuites(names)
	}
	return p, nil
}

// withSuites restricts the suites, and disables a version that has none left.
func (p protocols) withSuites(names []string) (protocols, error) {
	known := slices.DeleteFunc(slices.Concat(tls.CipherSuites(), tls.InsecureCipherSuites()), func(s *tls.CipherSuite) bool {
		return strings.Contains(s.Name, "RC4") || strings.Contains(s.Name, "3DES") // disabled in Java too
	})
	var versions []uint16
	for _, name := range names {
		if i := slices.IndexFunc(known, func(s *tls.CipherSuite) bool { return s.Name == name }); i >= 0 {
			p.suites, versions = append(p.suites, known[i].ID), append(versions, known[i].SupportedVersions...)
		} else if !javaSuite.MatchString(name) {
			return p, fmt.Errorf("ssl.cipher.suites names the unknown suite %q; use Java's names, such as TLS_AES_256_GCM_SHA384", name)
		}
	}
	p.tls12 = p.tls12 && slices.Contains(versions, tls.VersionTLS12)
	p.tls13 = p.tls13 && slices.Contains(versions, tls.VersionTLS13)
	if !p.tls12 && !p.tls13 {
		return p, errors.New("ssl.cipher.suites lists no suite that klamm supports for ssl.enabled.protocols; " +
			"add TLS_AES_256_GCM_SHA384 for TLSv1.3, or a TLS_ECDHE suite with AES_256_GCM for TLSv1.2")
	}
	return p, nil
}

// config returns the part of a configuration that both sides share.
func (p protocols) config() *tls.Config {
	c := &tls.Config{
		MinVersion: tls.VersionTLS13, MaxVersion: tls.VersionTLS12, CipherSuites: p.suites,
		SessionTicketsDisabled: true,
		// Small first records help browsers. Kafka's clients wait for whole responses.
		DynamicRecordSizingDisabled: true,
		VerifyConnection:            p.checkSuite,
	}
	if p.tls12 {
		c.MinVersion = tls.VersionTLS12
	}
	if p.tls13 {
		c.MaxVersion = tls.VersionTLS13
	}
	return c
}

func (p protocols) allows(suite uint16) bool {
	return p.suites == nil || slices.Contains(p.suites, suite)
}

// checkSuite enforces the list for TLS 1.3, for which crypto/tls ignores it.
func (p protocols) checkSuite(state tls.ConnectionState) error {
	if !p.allows(state.CipherSuite) {
		return fmt.Errorf("the handshake selected %s, which ssl.cipher.suites does not list", tls.CipherSuiteName(state.CipherSuite))
	}
	return nil
}

// hideUnlisted makes a server select a listed TLS 1.3 suite. crypto/tls has no
// setting for that, but it selects from the slice that it shows in hello. If it
// ever stops doing so, checkSuite fails the handshake.
func (p protocols) hideUnlisted(hello *tls.ClientHelloInfo) {
	const unassigned = 0x0a0a // a GREASE value, RFC 8701
	for i, suite := range hello.CipherSuites {
		switch suite {
		case tls.TLS_AES_128_GCM_SHA256, tls.TLS_AES_256_GCM_SHA384, tls.TLS_CHACHA20_POLY1305_SHA256:
			if !p.allows(suite) {
				hello.CipherSuites[i] = unassigned
			}
		}
	}
}
