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
	var st store
	var key crypto.PrivateKey
	for i, block := range blocks {
		name := fmt.Sprintf("PEM block %d (%s)", i+1, block[1])
		switch kind, body := block[1], block[2]; {
		case kind == "CERTIFICATE", kind == "X509 CERTIFICATE", kind == "TRUSTED CERTIFICATE":
			cert, err := parseCertificateBlock(body)
			st.trust(name, cert, err)
		case wantKeys && strings.HasSuffix(kind, "PRIVATE KEY"):
			if key != nil {
				return store{}, fmt.Errorf("expected one private key, but %s is another", name)
			}
			var err error
			if key, err = parseKeyBlock(kind, body, s.keyPassword); err != nil {
				return store{}, fmt.Errorf("%s: %w", name, err)
			}
		}
	}
	switch {
	case key == nil:
		return st, nil
	case len(st.trusted)+len(st.skipped) == 0:
		return store{}, errors.New("there is a private key but no certificate; append the certificate chain")
	}
	if err := st.addKey(key, st.trusted); err != nil {
		st.skip("the key", err)
		return st, nil
	}
	// A PEM key store is one entry. Its other certificates, such as those of a
	// cross-signed CA, may help the peer to build a chain.
	for _, cert := range st.outsideChains(st.trusted) {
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
	return parseCertificate(der)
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
		if der, err = new(decrypter).decryptPKCS8(der, password); errors.Is(err, errWrongPassword) {
			return nil, fmt.Errorf("%s is wrong", keyPassword)
		} else if err != nil {
			return nil, err
		}
	}
	return parsePKCS8(der)
}

func parsePKCS8(der []byte) (crypto.PrivateKey, error) {
	key, err := x509.ParsePKCS8PrivateKey(der)
	if err != nil {
		return nil, fmt.Errorf("the private key is not supported; %s: %w", supportedKeys, err)
	}
	return key, nil
}
