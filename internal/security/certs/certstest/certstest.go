// Package certstest generates certificate authorities, certificates and stores
// for tests. Keys are ECDSA P-256, which Java, OpenSSL and Go all accept.
package certstest

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"software.sslmate.com/src/go-pkcs12"
)

// Password protects the JKS and PKCS12 stores and their keys.
const Password = "store-S3cret"

// Format is a value of ssl.keystore.type.
type Format string

// The formats of stores.
const (
	JKS    Format = "JKS"
	PKCS12 Format = "PKCS12"
	PEM    Format = "PEM"
)

// Identity is a key and its certificate.
type Identity struct {
	Key  *ecdsa.PrivateKey
	Cert *x509.Certificate
	// Issuers are the CAs above Cert, the nearest first.
	Issuers []*x509.Certificate
}

// CA is an identity that issues certificates.
type CA struct{ Identity }

// Option changes a certificate before it is signed.
type Option func(*x509.Certificate)

// Hosts replaces the subject alternative names, which default to localhost,
// 127.0.0.1 and ::1.
func Hosts(hosts ...string) Option {
	return func(c *x509.Certificate) {
		c.DNSNames, c.IPAddresses = nil, nil
		for _, host := range hosts {
			if ip := net.ParseIP(host); ip != nil {
				c.IPAddresses = append(c.IPAddresses, ip)
			} else {
				c.DNSNames = append(c.DNSNames, host)
			}
		}
	}
}

// Subject replaces the subject, which defaults to a common name.
func Subject(name pkix.Name) Option { return func(c *x509.Certificate) { c.Subject = name } }

// ValidFor sets the end of the validity, which defaults to 30 days from now.
func ValidFor(d time.Duration) Option {
	return func(c *x509.Certificate) { c.NotAfter = time.Now().Add(d) }
}

// Expired makes a certificate that expired an hour ago.
func Expired() Option { return ValidFor(-time.Hour) }

func authority(c *x509.Certificate) {
	c.IsCA, c.KeyUsage, c.ExtKeyUsage = true, x509.KeyUsageCertSign, nil
	c.DNSNames, c.IPAddresses, c.NotAfter = nil, nil, time.Now().AddDate(1, 0, 0)
}

// NewCA returns a root CA with the given common name.
func NewCA(t testing.TB, name string) *CA {
	t.Helper()
	return &CA{*issue(t, nil, name, []Option{authority})}
}

// Intermediate returns a CA that ca has signed.
func (ca *CA) Intermediate(t testing.TB, name string) *CA {
	t.Helper()
	return &CA{*issue(t, ca, name, []Option{authority})}
}

// Issue returns an identity for servers and clients, with a random serial number
// and the subject CN=name.
func (ca *CA) Issue(t testing.TB, name string, options ...Option) *Identity {
	t.Helper()
	return issue(t, ca, name, options)
}

func issue(t testing.TB, ca *CA, name string, options []Option) *Identity {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check(t, err)
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotBefore: time.Now().Add(-24 * time.Hour), NotAfter: time.Now().AddDate(0, 0, 30),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		BasicConstraintsValid: true,
	}
	Hosts("localhost", "127.0.0.1", "::1")(template)
	for _, option := range options {
		option(template)
	}
	id, parent, signer := &Identity{Key: key}, template, key
	if ca != nil {
		id.Issuers, parent, signer = ca.chain(), ca.Cert, ca.Key
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent, key.Public(), signer)
	check(t, err)
	id.Cert, err = x509.ParseCertificate(der)
	check(t, err)
	return id
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (id *Identity) chain() []*x509.Certificate {
	return append([]*x509.Certificate{id.Cert}, id.Issuers...)
}

// TLS returns the identity for a tls.Config.
func (id *Identity) TLS() tls.Certificate {
	c := tls.Certificate{PrivateKey: id.Key, Leaf: id.Cert}
	for _, cert := range id.chain() {
		c.Certificate = append(c.Certificate, cert.Raw)
	}
	return c
}

// Pool returns a pool that trusts ca.
func (ca *CA) Pool() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AddCert(ca.Cert)
	return pool
}

// ChainPEM returns the certificate and its issuers.
func (id *Identity) ChainPEM() []byte { return encodePEM(id.chain()) }

// KeyPEM returns the unencrypted key in the format PKCS8.
func (id *Identity) KeyPEM(t testing.TB) []byte {
	t.Helper()
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: id.pkcs8(t)})
}

func (id *Identity) pkcs8(t testing.TB) []byte {
	t.Helper()
	der, err := x509.MarshalPKCS8PrivateKey(id.Key)
	check(t, err)
	return der
}

func encodePEM(certs []*x509.Certificate) []byte {
	var out []byte
	for _, cert := range certs {
		out = append(out, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Raw})...)
	}
	return out
}

// KeyStore returns the content of a key store with the identity.
func (id *Identity) KeyStore(t testing.TB, format Format) []byte {
	t.Helper()
	switch format {
	case PKCS12:
		data, err := pkcs12.Modern2023.Encode(id.Key, id.Cert, id.Issuers, Password)
		check(t, err)
		return data
	case JKS:
		entry := keystore.PrivateKeyEntry{CreationTime: time.Now(), PrivateKey: id.pkcs8(t)}
		for _, cert := range id.chain() {
			entry.CertificateChain = append(entry.CertificateChain, keystore.Certificate{Type: "X.509", Content: cert.Raw})
		}
		ks := keystore.New()
		check(t, ks.SetPrivateKeyEntry("key", entry, []byte(Password)))
		return encodeJKS(t, ks)
	}
	return append(id.KeyPEM(t), id.ChainPEM()...)
}

// TrustStore returns the content of a trust store with the given CAs.
func TrustStore(t testing.TB, format Format, cas ...*CA) []byte {
	t.Helper()
	var certs []*x509.Certificate
	for _, ca := range cas {
		certs = append(certs, ca.Cert)
	}
	switch format {
	case PKCS12:
		data, err := pkcs12.Modern2023.EncodeTrustStore(certs, Password)
		check(t, err)
		return data
	case JKS:
		ks := keystore.New()
		for i, cert := range certs {
			entry := keystore.TrustedCertificateEntry{CreationTime: time.Now(), Certificate: keystore.Certificate{Type: "X.509", Content: cert.Raw}}
			check(t, ks.SetTrustedCertificateEntry("ca"+strconv.Itoa(i), entry))
		}
		return encodeJKS(t, ks)
	}
	return encodePEM(certs)
}

func encodeJKS(t testing.TB, ks keystore.KeyStore) []byte {
	t.Helper()
	var out bytes.Buffer
	check(t, ks.Store(&out, []byte(Password)))
	return out.Bytes()
}

// WriteFile creates or atomically replaces a file, and returns its path.
func WriteFile(t testing.TB, path string, data []byte) string {
	t.Helper()
	check(t, os.WriteFile(path+".new", data, 0o600))
	check(t, os.Rename(path+".new", path))
	return path
}

// Settings writes a key store with id, unless it is nil, and a trust store with
// the CAs, if there are any, to a temporary directory. It returns the ssl.*
// settings that name them, which suit nodes and Java clients.
func Settings(t testing.TB, format Format, id *Identity, trusted ...*CA) map[string]string {
	t.Helper()
	dir, settings := t.TempDir(), map[string]string{}
	add := func(store string, data []byte) {
		settings["ssl."+store+".type"] = string(format)
		settings["ssl."+store+".location"] = WriteFile(t, filepath.Join(dir, store), data)
		if format != PEM {
			settings["ssl."+store+".password"] = Password
		}
	}
	if id != nil {
		add("keystore", id.KeyStore(t, format))
	}
	if len(trusted) > 0 {
		add("truststore", TrustStore(t, format, trusted...))
	}
	return settings
}
