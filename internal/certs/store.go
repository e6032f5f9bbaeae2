package certs

import (
	"bytes"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"software.sslmate.com/src/go-pkcs12"
)

// maxStoreBytes is a hundred times the size of Java's default trust store.
const maxStoreBytes = 16 << 20

// store is the content of a key store or a trust store.
type store struct {
	keys    []tls.Certificate   // with Leaf set
	chains  []*x509.Certificate // the certificates of all keys
	trusted []*x509.Certificate
}

// read returns the bytes of the store, or nil if none is configured.
func (s storeSettings) read() ([]byte, error) {
	if s.path == "" {
		return []byte(s.inline), nil
	}
	// Opening a named pipe would block.
	if info, err := os.Stat(s.path); err == nil && (!info.Mode().IsRegular() || info.Size() > maxStoreBytes) {
		return nil, fmt.Errorf("%s: expected a regular file of at most %d bytes", s, maxStoreBytes)
	}
	f, err := os.Open(s.path)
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
	case data[0] == 0x30 && s.path != "": // an ASN.1 sequence
		st, err = s.decodePKCS12(data, wantKeys)
	default:
		err = errors.New("the content is not in the format JKS, PKCS12 or PEM")
	}
	switch {
	case err != nil:
	case wantKeys && len(st.keys) == 0:
		err = errors.New("the store has no private key; is it a trust store?")
	case !wantKeys && len(st.trusted) == 0:
		err = errors.New("the store has no certificate")
	default:
		return st, nil
	}
	return store{}, fmt.Errorf("%s: %w", s, err)
}

func (s storeSettings) wrongPassword() error {
	if s.password == "" {
		return fmt.Errorf("the store needs a password; set %s", s.passwordKey)
	}
	return fmt.Errorf("%s is wrong, or the store is damaged", s.passwordKey)
}

func (s storeSettings) decodeJKS(data []byte, wantKeys bool) (store, error) {
	ks := keystore.New(keystore.WithOrderedAliases(), keystore.WithCaseExactAliases())
	// The library has loaded all entries when it checks the digest, and has no
	// value for that error. Java skips the check for a trust store without a password.
	switch err := ks.Load(bytes.NewReader(data), latin1(s.password)); {
	case err == nil:
	case err.Error() != "got invalid digest":
		return store{}, fmt.Errorf("the JKS store is damaged: %w", err)
	case wantKeys || s.password != "":
		return store{}, s.wrongPassword()
	}
	var st store
	for _, alias := range ks.Aliases() {
		if err := s.addJKSEntry(&st, ks, alias, wantKeys); err != nil {
			return store{}, fmt.Errorf("entry %q: %w", alias, err)
		}
	}
	return st, nil
}

func (s storeSettings) addJKSEntry(st *store, ks keystore.KeyStore, alias string, wantKeys bool) error {
	encoded, _ := ks.GetPrivateKeyEntryCertificateChain(alias) // nil for a trusted certificate
	if entry, err := ks.GetTrustedCertificateEntry(alias); err == nil {
		encoded = []keystore.Certificate{entry.Certificate}
	}
	var chain []*x509.Certificate
	for _, c := range encoded {
		cert, err := x509.ParseCertificate(c.Content)
		if err != nil {
			return err
		}
		chain = append(chain, cert)
	}
	if !wantKeys || !ks.IsPrivateKeyEntry(alias) {
		// Of a key's chain, Java trusts only the first certificate.
		st.trusted = append(st.trusted, chain[:min(len(chain), 1)]...)
		return nil
	}
	password, problem := s.keyPassword, keyPassword+" is wrong"
	if password == "" {
		password, problem = s.password, "the key has its own password; set "+keyPassword
	}
	entry, err := ks.GetPrivateKeyEntry(alias, latin1(password))
	if err != nil {
		return errors.New(problem)
	}
	key, err := parsePKCS8(entry.PrivateKey)
	if err != nil {
		return err
	}
	return st.addKey(key, chain)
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

func (s storeSettings) decodePKCS12(data []byte, wantKeys bool) (store, error) {
	if _, err := x509.ParseCertificate(data); err == nil {
		return store{}, errors.New("the file is a DER certificate; convert it with openssl x509 -inform DER")
	}
	trusted, trustErr := pkcs12.DecodeTrustStore(data, s.password)
	if trustErr == nil {
		return store{trusted: trusted}, nil
	}
	key, first, others, err := pkcs12.DecodeChain(data, s.password)
	switch {
	case errors.Is(err, pkcs12.ErrIncorrectPassword):
		return store{}, s.wrongPassword()
	case err != nil && !wantKeys && strings.Contains(trustErr.Error(), "not marked as trusted"):
		return store{}, errors.New("the certificates are not marked as trusted; import them with keytool -importcert, or use a PEM file")
	case err != nil:
		return store{}, fmt.Errorf("expected a PKCS12 store with at most one key, which has the store's password: %w", err)
	}
	var st store
	if err := st.addKey(key, append([]*x509.Certificate{first}, others...)); err != nil {
		return store{}, err
	}
	if !wantKeys {
		return store{trusted: append(st.trusted, st.keys[0].Leaf)}, nil
	}
	return st, nil
}

// addKey adds a key with the chain that it finds among certs, which may be in any
// order. The remaining certificates count as trusted entries.
func (st *store) addKey(key crypto.PrivateKey, certs []*x509.Certificate) error {
	signer, ok := key.(crypto.Signer)
	if !ok {
		return errors.New("the private key cannot sign; use an RSA, EC or Ed25519 key")
	}
	public, ok := signer.Public().(interface{ Equal(crypto.PublicKey) bool })
	i := slices.IndexFunc(certs, func(c *x509.Certificate) bool { return ok && public.Equal(c.PublicKey) })
	if i < 0 {
		return errors.New("the private key does not match any of the certificates")
	}
	entry := tls.Certificate{PrivateKey: key, Leaf: certs[i]}
	for i >= 0 {
		cert := certs[i]
		certs = slices.Delete(certs, i, i+1)
		entry.Certificate, st.chains = append(entry.Certificate, cert.Raw), append(st.chains, cert)
		if bytes.Equal(cert.RawIssuer, cert.RawSubject) {
			break
		}
		i = slices.IndexFunc(certs, func(c *x509.Certificate) bool { return issued(c, cert) })
	}
	st.keys, st.trusted = append(st.keys, entry), append(st.trusted, certs...)
	return nil
}

// issued tells apart CAs of one name by their key identifiers. Checking the
// signature is left to the peer.
func issued(ca, cert *x509.Certificate) bool {
	return bytes.Equal(ca.RawSubject, cert.RawIssuer) &&
		(len(ca.SubjectKeyId) == 0 || len(cert.AuthorityKeyId) == 0 || bytes.Equal(ca.SubjectKeyId, cert.AuthorityKeyId))
}
