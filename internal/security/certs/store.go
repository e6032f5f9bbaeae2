package certs

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
)

// maxStoreBytes is a hundred times the size of Java's default trust store.
const maxStoreBytes = 16 << 20

// store is the content of a key store or a trust store.
type store struct {
	keys    []tls.Certificate   // with Leaf set
	chains  []*x509.Certificate // the certificates of all keys
	trusted []*x509.Certificate
	skipped []error // one for each entry that cannot be used
}

func (st *store) skip(entry string, reason error) {
	st.skipped = append(st.skipped, fmt.Errorf("%s: %w", entry, reason))
}

// trust adds a certificate to a trust store, or skips it if parsing it has failed with err.
func (st *store) trust(entry string, cert *x509.Certificate, err error) {
	if err == nil && (cert.PublicKeyAlgorithm == x509.DSA || cert.PublicKeyAlgorithm == x509.UnknownPublicKeyAlgorithm) {
		err = fmt.Errorf("the key of %q is not supported; %s", Subject(cert), supportedKeys)
	}
	if err != nil {
		st.skip(entry, err)
	} else {
		st.trusted = append(st.trusted, cert)
	}
}

const supportedKeys = "use an RSA, EC or Ed25519 key, and not DSA, Ed448 or RSASSA-PSS"

// parseCertificate ignores what follows the certificate, such as OpenSSL's trust settings.
func parseCertificate(der []byte) (*x509.Certificate, error) {
	var first asn1.RawValue
	if _, err := asn1.Unmarshal(der, &first); err == nil {
		der = first.FullBytes
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("the certificate is damaged or violates RFC 5280; have it issued again: %w", err)
	}
	return cert, nil
}

// read returns the bytes of the store, or nil if none is configured. A key store may be a
// directory with the files of a Kubernetes TLS Secret.
func (s storeSettings) read() ([]byte, error) {
	if s.path == "" {
		return []byte(s.inline), nil
	}
	if info, err := os.Stat(s.path); err != nil || !info.IsDir() || s.locationKey != keyStoreLocation {
		return s.readFile(s.path)
	}
	// The kubelet replaces both files at once. A pair that was read across that does not match,
	// and is read again at the next reload.
	key, keyErr := s.readFile(filepath.Join(s.path, "tls.key"))
	chain, chainErr := s.readFile(filepath.Join(s.path, "tls.crt"))
	if err := cmp.Or(keyErr, chainErr); err != nil {
		return nil, fmt.Errorf("%w; expected a regular file, or a directory with tls.key and tls.crt", err)
	}
	return slices.Concat(key, []byte("\n"), chain), nil
}

func (s storeSettings) readFile(path string) ([]byte, error) {
	// Opening a named pipe would block.
	if info, err := os.Stat(path); err == nil && (!info.Mode().IsRegular() || info.Size() > maxStoreBytes) {
		return nil, fmt.Errorf("%s: expected a regular file of at most %d bytes", s, maxStoreBytes)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", s.locationKey, err)
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxStoreBytes))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", s.locationKey, err)
	}
	return data, nil
}

// decode parses a store. A key store needs its keys; a trust store has none.
func (s storeSettings) decode(data []byte, wantKeys bool) (st store, err error) {
	switch {
	case !s.isSet():
		return store{}, nil
	case len(data) == 0:
		err = errors.New("the file is empty")
	case bytes.HasPrefix(data, []byte{0xfe, 0xed, 0xfe, 0xed}):
		st, err = s.decodeJKS(data, wantKeys)
	case bytes.HasPrefix(data, []byte{0xce, 0xce, 0xce, 0xce}):
		err = errors.New("JCEKS is not supported; convert the store with keytool -importkeystore -deststoretype PKCS12")
	case bytes.Contains(data, []byte("-----BEGIN")):
		st, err = s.decodePEM(data, wantKeys)
	case data[0] == sequenceTag && s.path != "":
		st, err = (&pkcs12Reader{storeSettings: s}).decodeStore(data, wantKeys)
	default:
		err = errors.New("the content is not in the format JKS, PKCS12 or PEM")
	}
	switch {
	case err != nil:
	case wantKeys && len(st.keys) > 0, !wantKeys && len(st.trusted) > 0:
		return st, nil
	case len(st.skipped) > 0:
		err = st.skipped[0]
		for _, next := range st.skipped[1:min(len(st.skipped), maxListed)] {
			err = fmt.Errorf("%w; %w", err, next)
		}
	case wantKeys:
		err = errors.New("the store has no private key; is it a trust store?")
	default:
		err = errors.New("the store has no certificate")
	}
	return store{}, fmt.Errorf("%s: %w", s, err)
}

func (s storeSettings) wrongPassword() error {
	if s.password == "" {
		return fmt.Errorf("the store needs a password; set %s", s.passwordKey)
	}
	return fmt.Errorf("%s is wrong, or the store is damaged", s.passwordKey)
}

func (s storeSettings) wrongKeyPassword() error {
	if s.keyPassword == "" {
		return fmt.Errorf("%s is wrong for the key; if the key has its own password, set %s", s.passwordKey, keyPassword)
	}
	return fmt.Errorf("%s is wrong", keyPassword)
}

func (s storeSettings) decodeJKS(data []byte, wantKeys bool) (store, error) {
	ks := keystore.New(keystore.WithOrderedAliases(), keystore.WithCaseExactAliases())
	// The library has loaded all entries when it checks the digest, and has no
	// value for that error. Java skips the check for a trust store without a password.
	switch err := ks.Load(bytes.NewReader(data), latin1(s.password)); {
	case err == nil:
	case err.Error() != "got invalid digest":
		return store{}, fmt.Errorf("the JKS store is damaged: %w", err)
	case !isLatin1(s.password):
		return store{}, errWidePassword
	case wantKeys || s.password != "":
		return store{}, s.wrongPassword()
	}
	var st store
	for _, alias := range ks.Aliases() {
		s.addJKSEntry(&st, ks, alias, wantKeys)
	}
	return st, nil
}

func (s storeSettings) addJKSEntry(st *store, ks keystore.KeyStore, alias string, wantKeys bool) {
	name := fmt.Sprintf("entry %q", alias)
	encoded, _ := ks.GetPrivateKeyEntryCertificateChain(alias) // nil for a trusted certificate
	if entry, err := ks.GetTrustedCertificateEntry(alias); err == nil {
		encoded = []keystore.Certificate{entry.Certificate}
	}
	if !wantKeys || !ks.IsPrivateKeyEntry(alias) {
		// Of a key's chain, Java trusts only the first certificate.
		if len(encoded) > 0 {
			cert, err := parseCertificate(encoded[0].Content)
			st.trust(name, cert, err)
		}
		return
	}
	var chain []*x509.Certificate
	for i, c := range encoded {
		if cert, err := parseCertificate(c.Content); err != nil {
			st.skip(fmt.Sprintf("certificate %d of %s", i+1, name), err)
		} else {
			chain = append(chain, cert)
		}
	}
	key, err := s.openJKSKey(ks, alias)
	if err == nil {
		err = st.addKey(key, chain)
	}
	if err != nil {
		st.skip(name, err)
		return
	}
	st.trusted = append(st.trusted, st.outsideChains(chain)...)
}

func (s storeSettings) openJKSKey(ks keystore.KeyStore, alias string) (crypto.PrivateKey, error) {
	password := cmp.Or(s.keyPassword, s.password)
	entry, err := ks.GetPrivateKeyEntry(alias, latin1(password))
	switch {
	case err == nil:
		return parsePKCS8(entry.PrivateKey)
	case !isLatin1(password):
		return nil, errWidePassword
	}
	return nil, s.wrongKeyPassword()
}

var errWidePassword = errors.New("a JKS password must consist of Latin-1 characters; change it with keytool -storepasswd and -keypasswd")

func isLatin1(password string) bool {
	return !strings.ContainsFunc(password, func(c rune) bool { return c > 0xff })
}

// latin1 encodes a JKS password for the library, which widens each byte to one
// of Java's characters.
func latin1(password string) []byte {
	var b []byte
	for _, c := range password {
		if c > 0xff {
			return []byte(password)
		}
		b = append(b, byte(c))
	}
	return b
}

// addKey adds a key with the chain that it finds among certs, which may be in any
// order.
func (st *store) addKey(key crypto.PrivateKey, certs []*x509.Certificate) error {
	signer, ok := key.(crypto.Signer)
	if !ok {
		return errors.New("the private key cannot sign; " + supportedKeys)
	}
	public, ok := signer.Public().(interface{ Equal(crypto.PublicKey) bool })
	i := slices.IndexFunc(certs, func(c *x509.Certificate) bool { return ok && public.Equal(c.PublicKey) })
	if i < 0 {
		return errors.New("the private key does not match any of the certificates")
	}
	entry := tls.Certificate{PrivateKey: key, Leaf: certs[i]}
	for i >= 0 {
		cert := certs[i]
		certs = slices.DeleteFunc(slices.Clone(certs), cert.Equal)
		entry.Certificate, st.chains = append(entry.Certificate, cert.Raw), append(st.chains, cert)
		if isSelfIssued(cert) {
			break
		}
		i = slices.IndexFunc(certs, func(c *x509.Certificate) bool { return issued(c, cert) })
	}
	st.keys = append(st.keys, entry)
	return nil
}

// outsideChains returns the certificates that belong to no key.
func (st *store) outsideChains(certs []*x509.Certificate) []*x509.Certificate {
	return slices.DeleteFunc(slices.Clone(certs), func(c *x509.Certificate) bool { return slices.ContainsFunc(st.chains, c.Equal) })
}

// issued tells apart CAs of one name by their key identifiers. Checking the
// signature is left to the peer.
func issued(ca, cert *x509.Certificate) bool {
	return canonicalName(ca.RawSubject) == canonicalName(cert.RawIssuer) &&
		(len(ca.SubjectKeyId) == 0 || len(cert.AuthorityKeyId) == 0 || bytes.Equal(ca.SubjectKeyId, cert.AuthorityKeyId))
}
