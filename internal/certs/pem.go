package certs

import (
	"crypto"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// pemBlock matches a block whose lines may have been joined, as they are in a
// properties file or an environment variable. encoding/pem needs the line breaks.
var pemBlock = regexp.MustCompile(`(?s)-----BEGIN ([A-Z0-9 ]+)-----(.*?)-----END [A-Z0-9 ]+-----`)

func (s storeSettings) decodePEM(data []byte, wantKeys bool) (store, error) {
	if s.password != "" {
		return store{}, fmt.Errorf("a PEM store has no password; remove %s (an encrypted key uses %s)", s.passwordKey, keyPassword)
	}
	blocks := pemBlock.FindAllStringSubmatch(string(data), -1)
	if len(blocks) != strings.Count(string(data), "-----BEGIN") {
		return store{}, errors.New("a PEM block has no END line; the text may be truncated")
	}
	var certs []*x509.Certificate
	var keys []crypto.PrivateKey
	for i, block := range blocks {
		var err error
		switch kind, body := block[1], block[2]; {
		case kind == "CERTIFICATE", kind == "X509 CERTIFICATE":
			var cert *x509.Certificate
			cert, err = parseCertificateBlock(body)
			certs = append(certs, cert)
		case wantKeys && strings.HasSuffix(kind, "PRIVATE KEY"):
			var key crypto.PrivateKey
			key, err = parseKeyBlock(kind, body, s.keyPassword)
			keys = append(keys, key)
		}
		if err != nil {
			return store{}, fmt.Errorf("PEM block %d (%s): %w", i+1, block[1], err)
		}
	}
	switch {
	case len(keys) == 0:
		return store{trusted: certs}, nil
	case len(keys) > 1:
		return store{}, fmt.Errorf("expected one private key, found %d", len(keys))
	case len(certs) == 0:
		return store{}, errors.New("there is a private key but no certificate; append the certificate chain")
	}
	var st store
	if err := st.addKey(keys[0], certs); err != nil {
		return store{}, err
	}
	// A PEM key store is one entry. Its other certificates, such as those of a
	// cross-signed CA, may help the peer to build a chain.
	for _, cert := range st.trusted {
		st.keys[0].Certificate = append(st.keys[0].Certificate, cert.Raw)
	}
	st.trusted = nil
	return st, nil
}

func decodeBody(body string) ([]byte, error) {
	return base64.StdEncoding.DecodeString(strings.Join(strings.Fields(body), ""))
}

func parseCertificateBlock(body string) (*x509.Certificate, error) {
	der, err := decodeBody(body)
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(der)
}

func parseKeyBlock(kind, body, password string) (crypto.PrivateKey, error) {
	if strings.Contains(body, "Proc-Type:") {
		return nil, errors.New("OpenSSL's traditional encryption is not supported; convert the key with openssl pkcs8 -topk8")
	}
	der, err := decodeBody(body)
	if err != nil {
		return nil, err
	}
	switch kind {
	case "RSA PRIVATE KEY":
		return x509.ParsePKCS1PrivateKey(der)
	case "EC PRIVATE KEY":
		return x509.ParseECPrivateKey(der)
	case "ENCRYPTED PRIVATE KEY":
		if password == "" {
			return nil, fmt.Errorf("the key is encrypted; set %s", keyPassword)
		}
		if der, err = decryptPKCS8(der, password); err != nil {
			return nil, err
		}
	}
	return parsePKCS8(der)
}

func parsePKCS8(der []byte) (crypto.PrivateKey, error) {
	key, err := x509.ParsePKCS8PrivateKey(der)
	if err != nil {
		return nil, fmt.Errorf("expected an RSA, EC or Ed25519 key: %w", err)
	}
	return key, nil
}
