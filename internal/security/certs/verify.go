package certs

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"
	"time"
)

// maxHintBytes bounds the CA names that a server sends. Java's clients refuse a handshake
// message of more than 32 KiB.
const maxHintBytes = 30 << 10

var (
	oidKeyUsage        = asn1.ObjectIdentifier{2, 5, 29, 15}
	oidSubjectAltName  = asn1.ObjectIdentifier{2, 5, 29, 17}
	oidNameConstraints = asn1.ObjectIdentifier{2, 5, 29, 30}
	oidNetscapeType    = asn1.ObjectIdentifier{2, 16, 840, 1, 113730, 1, 1}
)

// anchors are the certificates of a trust store. A nil *anchors stands for the system's CAs.
//
// crypto/x509 builds the chain, and checks signatures, dates and policies. Where its rules
// differ from Java's, it is given copies of the certificates whose parsed fields are adjusted.
// The signed bytes are never changed.
type anchors struct {
	certs []*x509.Certificate
	pool  *x509.CertPool // of adjusted copies
	hints *x509.CertPool // the names that a server sends to clients; nil if there are too many
}

func newAnchors(certs []*x509.Certificate) *anchors {
	a := &anchors{certs: certs, pool: x509.NewCertPool(), hints: x509.NewCertPool()}
	hintBytes := 0
	for _, cert := range certs {
		// Java checks neither the dates of a trust anchor nor these extensions.
		anchor := a.adjusted(cert)
		anchor.NotBefore, anchor.NotAfter = time.Time{}, time.Date(9999, 12, 31, 0, 0, 0, 0, time.UTC)
		anchor.MaxPathLen, anchor.UnhandledCriticalExtensions = -1, nil
		a.pool.AddCert(anchor)
		a.hints.AddCert(cert)
		hintBytes += 2 + len(cert.RawSubject)
	}
	if hintBytes > maxHintBytes {
		a.hints = nil
	}
	return a
}

// adjusted returns the copy of a certificate that crypto/x509 verifies.
func (a *anchors) adjusted(cert *x509.Certificate) *x509.Certificate {
	c := *cert
	if a != nil { // the system's pool has the names as they are encoded
		c.RawSubject, c.RawIssuer = []byte(canonicalName(c.RawSubject)), []byte(canonicalName(c.RawIssuer))
	}
	c.UnhandledCriticalExtensions = slices.DeleteFunc(slices.Clone(c.UnhandledCriticalExtensions), func(oid asn1.ObjectIdentifier) bool {
		// Alternative names of other types, such as a Windows user, restrict nothing.
		return oid.Equal(oidSubjectAltName) || (oid.Equal(oidNameConstraints) && parseConstraints(cert).understood)
	})
	return &c
}

func (a *anchors) contains(cert *x509.Certificate) bool {
	return a != nil && slices.ContainsFunc(a.certs, cert.Equal)
}

// verify checks a peer's certificate, which is followed by the others that it has sent.
func (a *anchors) verify(presented []*x509.Certificate, p purpose) error {
	// Java accepts a certificate that is itself in the trust store without any check.
	if a.contains(presented[0]) {
		return nil
	}
	// Java checks the extended key usage of the peer's certificate only, as purpose does.
	options := x509.VerifyOptions{Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
	if a != nil {
		options.Roots = a.pool
	}
	for _, cert := range presented[1:] {
		options.Intermediates.AddCert(a.adjusted(cert))
	}
	chains, err := a.adjusted(presented[0]).Verify(options)
	if err != nil {
		return explain(presented, err)
	}
	for _, chain := range chains {
		var originals []*x509.Certificate
		for _, cert := range chain[:len(chain)-1] {
			originals = append(originals, presented[slices.IndexFunc(presented, cert.Equal)])
		}
		if err = checkSubjectConstraints(originals); err == nil {
			return p.check(presented[0])
		}
	}
	return err
}

// explain adds the certificate that is at fault to an error of crypto/x509.
func explain(presented []*x509.Certificate, err error) error {
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && invalid.Reason == x509.Expired && invalid.Cert.Equal(presented[0]) {
		return err
	}
	now := time.Now()
	for i, cert := range presented {
		if i > 0 && isSelfIssued(cert) {
			continue
		}
		if unsupported := cmp.Or(checkSignatureAlgorithm(cert), checkConstraintTypes(cert)); unsupported != nil {
			return unsupported
		}
		if now.Before(cert.NotBefore) || now.After(cert.NotAfter) {
			return fmt.Errorf("the certificate of the CA %q is valid only from %s to %s: %w",
				Subject(cert), cert.NotBefore.Format(time.RFC3339), cert.NotAfter.Format(time.RFC3339), err)
		}
	}
	return fmt.Errorf("%w (the chain leads to the CA %q)", err, formatName(presented[len(presented)-1].RawIssuer))
}

// checkSignatureAlgorithm reports a signature that crypto/x509 does not verify.
func checkSignatureAlgorithm(cert *x509.Certificate) error {
	var algorithm string
	switch cert.SignatureAlgorithm {
	case x509.MD2WithRSA, x509.MD5WithRSA, x509.SHA1WithRSA, x509.ECDSAWithSHA1, x509.DSAWithSHA1, x509.DSAWithSHA256:
		algorithm = cert.SignatureAlgorithm.String()
	case x509.UnknownSignatureAlgorithm:
		algorithm = "an unusual algorithm"
	default:
		return nil
	}
	return fmt.Errorf("the CA %q has signed %q with %s, which klamm does not accept; have it signed again with SHA-256 and RSA or ECDSA",
		formatName(cert.RawIssuer), Subject(cert), algorithm)
}

// purpose is what a certificate is presented for. The zero value allows any certificate.
type purpose struct {
	name        string
	keyUsage    x509.KeyUsage
	keyUsageIs  string
	extended    []x509.ExtKeyUsage // any one of them
	netscapeBit int
}

var (
	asClient = purpose{"clientAuth", x509.KeyUsageDigitalSignature, "digitalSignature", []x509.ExtKeyUsage{x509.ExtKeyUsageAny, x509.ExtKeyUsageClientAuth}, 0}
	asServer = purpose{"serverAuth", x509.KeyUsageDigitalSignature, "digitalSignature", []x509.ExtKeyUsage{
		x509.ExtKeyUsageAny, x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageMicrosoftServerGatedCrypto, x509.ExtKeyUsageNetscapeServerGatedCrypto,
	}, 1}
	// asDecryptingServer is a server with one of the TLS_RSA suites, in which it signs nothing.
	asDecryptingServer = purpose{asServer.name, x509.KeyUsageKeyEncipherment, "keyEncipherment", asServer.extended, asServer.netscapeBit}
)

// check applies the three extensions with which a CA restricts the use of a key.
func (p purpose) check(cert *x509.Certificate) error {
	if p.name == "" {
		return nil
	}
	if extension(cert, oidKeyUsage) != nil && cert.KeyUsage&p.keyUsage == 0 {
		return fmt.Errorf("its key usage lacks %s; have it issued again with that usage", p.keyUsageIs)
	}
	allowed := func(usage x509.ExtKeyUsage) bool { return slices.Contains(p.extended, usage) }
	if len(cert.ExtKeyUsage)+len(cert.UnknownExtKeyUsage) > 0 && !slices.ContainsFunc(cert.ExtKeyUsage, allowed) {
		return fmt.Errorf("its extended key usage lacks %s; have it issued again with that usage", p.name)
	}
	if der := extension(cert, oidNetscapeType); der != nil {
		var types asn1.BitString
		if _, err := asn1.Unmarshal(der, &types); err != nil || types.At(p.netscapeBit) == 0 {
			return fmt.Errorf("its Netscape certificate type does not allow %s; have it issued again without that extension", p.name)
		}
	}
	return nil
}

// extension returns the value of an extension, or nil.
func extension(cert *x509.Certificate, oid asn1.ObjectIdentifier) []byte {
	for _, e := range cert.Extensions {
		if e.Id.Equal(oid) {
			return e.Value
		}
	}
	return nil
}

func isSelfIssued(cert *x509.Certificate) bool {
	return bytes.Equal(cert.RawIssuer, cert.RawSubject) || canonicalName(cert.RawIssuer) == canonicalName(cert.RawSubject)
}
