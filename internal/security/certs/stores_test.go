package certs

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"software.sslmate.com/src/go-pkcs12"

	"github.com/klamm/klamm/internal/security/certs/certstest"
)

// The files in testdata come from keytool and openssl; see generate.sh.
const (
	storePassword = "ssl.keystore.password=store-S3cret"
	trustPassword = "ssl.truststore.password=store-S3cret"
	ownPassword   = "ssl.key.password=key-S3cret"
)

func keyStore(name string) string   { return keyStoreLocation + "=testdata/" + name }
func trustStore(name string) string { return trustStoreLocation + "=testdata/" + name }

func text(t testing.TB, name string) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// inline sets a key to a file's text in one line, as a properties file yields it.
func inline(t *testing.T, key, name string) string {
	return key + "=" + strings.ReplaceAll(text(t, name), "\n", " ")
}

func TestKeyStoresOfOtherTools(t *testing.T) {
	chain := inline(t, keyStoreChain, "cert.pem")
	caFirst := certstest.WriteFile(t, filepath.Join(t.TempDir(), "pem"), []byte(text(t, "ca.pem")+text(t, "aes.pem")+text(t, "cert.pem")))
	c := newClient(t, with(nil, trustStore("ca.pem")))
	for _, settings := range [][]string{
		{keyStore("node.jks"), storePassword, ownPassword},
		{keyStore("node.p12"), storePassword},
		{keyStore("openssl.p12"), storePassword, "ssl.keystore.type=pkcs12"},
		{keyStore("legacy.p12"), storePassword},
		{keyStoreLocation + "=" + caFirst, ownPassword},
		{inline(t, keyStoreKey, "sec1.pem"), chain},
		{inline(t, keyStoreKey, "3des.pem"), chain, ownPassword},
		{inline(t, keyStoreKey, "pbes2-3des.pem"), chain, ownPassword},
	} {
		if _, _, err := connect(t, c, newServer(t, with(nil, settings...)), "localhost"); err != nil {
			t.Errorf("%.60q: %v", settings, err)
		}
	}
}

func TestKeyStoreMayBeTheDirectoryOfATLSSecret(t *testing.T) {
	dir := t.TempDir()
	certstest.WriteFile(t, filepath.Join(dir, "tls.key"), []byte(strings.TrimSpace(text(t, "sec1.pem"))))
	certstest.WriteFile(t, filepath.Join(dir, "tls.crt"), []byte(text(t, "cert.pem")))
	s := newServer(t, with(nil, keyStoreLocation+"="+dir))
	if err := os.Remove(filepath.Join(dir, "tls.crt")); err != nil {
		t.Fatal(err)
	}
	expectReload(t, s, false, "a directory with tls.key and tls.crt")
	if _, _, err := connect(t, newClient(t, with(nil, trustStore("ca.pem"))), s, "localhost"); err != nil {
		t.Error(err)
	}
}

func TestTrustStoresOfOtherTools(t *testing.T) {
	s := newServer(t, with(nil, keyStore("node.jks"), storePassword, ownPassword))
	for _, test := range []struct {
		settings []string
		err      string
	}{
		{[]string{trustStore("trust.jks"), trustPassword}, ""},
		{[]string{trustStore("trust.jks")}, ""},
		{[]string{trustStore("trust.p12"), trustPassword}, ""},
		{[]string{inline(t, trustStoreInline, "ca.pem")}, ""},
		{[]string{trustStore("node.jks"), trustPassword}, ""},
		{[]string{trustStore("node.p12"), trustPassword}, ""},
		{[]string{trustStore("openssl.p12"), trustPassword}, "unknown authority"}, // a key's chain is not trusted
		{nil, "unknown authority"},
	} {
		_, _, err := connect(t, newClient(t, with(nil, test.settings...)), s, "localhost")
		wantError(t, err, test.err)
	}
}

func TestOperatorMistakes(t *testing.T) {
	chain, key := inline(t, keyStoreChain, "cert.pem"), inline(t, keyStoreKey, "sec1.pem")
	for _, test := range []struct {
		settings []string
		err      string
	}{
		{nil, "needs a certificate"},
		{[]string{keyStore("missing")}, "ssl.keystore.location: open testdata/missing: no such file"},
		{[]string{keyStore("")}, "expected a regular file"},
		{[]string{keyStore("subjects.txt")}, "not in the format JKS, PKCS12 or PEM"},
		{[]string{keyStore("node.jks")}, "set ssl.keystore.password"},
		{[]string{keyStore("node.p12")}, "set ssl.keystore.password"},
		{[]string{keyStore("node.jks"), storePassword + "x"}, "ssl.keystore.password is wrong"},
		{[]string{keyStore("node.p12"), storePassword + "x"}, "ssl.keystore.password is wrong"},
		{[]string{keyStore("node.jks"), storePassword}, "set ssl.key.password"},
		{[]string{keyStore("node.jks"), storePassword, ownPassword + "x"}, "ssl.key.password is wrong"},
		{[]string{keyStore("trust.jks"), storePassword}, "is it a trust store?"},
		{[]string{keyStore("trust.p12"), storePassword}, "is it a trust store?"},
		{[]string{keyStore("sec1.pem")}, "append the certificate chain"},
		{[]string{storePassword}, "ssl.keystore.location is not"},
		{[]string{key}, "ssl.keystore.certificate.chain is not"},
		{[]string{key, chain, keyStore("node.jks")}, "remove one"},
		{[]string{key, chain, storePassword}, "a PEM store has no password"},
		{[]string{key + " " + text(t, "aes.pem"), chain}, "expected one private key"},
		{[]string{key, chain[:200]}, "truncated"},
		{[]string{key, inline(t, keyStoreChain, "ca.pem")}, "does not match"},
		{[]string{inline(t, keyStoreKey, "aes.pem"), chain}, "set ssl.key.password"},
		{[]string{inline(t, keyStoreKey, "aes.pem"), chain, ownPassword + "x"}, "ssl.key.password is wrong"},
		{[]string{inline(t, keyStoreKey, "3des.pem"), chain, ownPassword + "x"}, "ssl.key.password is wrong"},
		{[]string{inline(t, keyStoreKey, "scrypt.pem"), chain, ownPassword}, "openssl pkcs8 -topk8"},
		{[]string{inline(t, keyStoreKey, "traditional.pem"), chain, ownPassword}, "openssl pkcs8 -topk8"},
		{[]string{key, chain, trustStore("trust.jks"), trustPassword + "x"}, "ssl.truststore.password is wrong"},
		{[]string{key, chain, trustStore("trust.p12")}, "set ssl.truststore.password"},
		{[]string{key, chain, trustStore("trust.jceks")}, "JCEKS is not supported"},
		{[]string{key, chain, trustStore("unmarked.p12"), trustPassword}, "keytool -importcert"},
		{[]string{key, chain, trustStore("ca.der")}, "DER certificate"},
		{[]string{key, chain, trustStore("sec1.pem")}, "has no certificate"},
		{[]string{key, chain, "ssl.keystore.type=PKCS11"}, "PKCS11 is not supported"},
		{[]string{key, chain, "ssl.trustmanager.algorithm=SPIFFE"}, "SPIFFE is not supported"},
		{[]string{key, chain, "ssl.client.auth=true"}, "ssl.client.auth=true"},
		{[]string{key, chain, "ssl.enabled.protocols=TLSv1"}, "obsolete"},
		{[]string{key, chain, "ssl.enabled.protocols=TLS1.3"}, "unknown version"},
		{[]string{key, chain, "ssl.cipher.suites=ECDHE-RSA-AES256-GCM-SHA384"}, "use Java's names"},
		{[]string{key, chain, "ssl.cipher.suites=TLS_DHE_RSA_WITH_AES_256_GCM_SHA384"}, "no suite that klamm supports"},
		{[]string{key, chain, "ssl.principal.mapping.rules=RULE:a"}, "ssl.principal.mapping.rules: invalid rule"},
	} {
		_, err := NewServer(with(nil, test.settings...))
		wantError(t, err, test.err)
	}
}

func TestSubjectsAreJavas(t *testing.T) {
	st, err := storeSettings{}.decodePEM([]byte(text(t, "subjects.pem")), false)
	if err != nil {
		t.Fatal(err)
	}
	var got strings.Builder
	for _, cert := range st.trusted {
		got.WriteString(Subject(cert) + "\n")
	}
	if want := text(t, "subjects.txt"); got.String() != want {
		t.Errorf("got\n%swant\n%s", &got, want)
	}
}

func FuzzPEM(f *testing.F) {
	for _, name := range []string{"sec1.pem", "3des.pem", "aes.pem"} {
		f.Add(text(f, name) + text(f, "cert.pem"))
	}
	f.Fuzz(func(t *testing.T, data string) {
		st, err := storeSettings{keyPassword: "key-S3cret"}.decodePEM([]byte(data), true)
		if err != nil {
			return
		}
		for _, key := range st.keys {
			if Subject(key.Leaf) == "" && len(key.Leaf.Subject.Names) > 0 {
				t.Fatal("the subject is lost")
			}
		}
	})
}

func TestReadsPBMAC1(t *testing.T) {
	id := certstest.NewCA(t, "root").Issue(t, "node")
	data, err := pkcs12.Modern2026.Encode(id.Key, id.Cert, nil, "right")
	if err != nil {
		t.Fatal(err)
	}
	for password, want := range map[string]string{"right": "", "other": "is wrong"} {
		_, err := storeSettings{path: "store", password: password}.decode(data, true)
		wantError(t, err, want)
	}
}

// OpenSSL hashes the password 2,048 times each for the MAC, the certificates and the key.
func TestIterationsAreLimitedForTheWholeStore(t *testing.T) {
	for _, name := range []string{"openssl.p12", "legacy.p12"} {
		for left, wantKeys := range []int{0, 0, 0, 1} {
			r := pkcs12Reader{storeSettings{password: "store-S3cret"}, decrypter{iterations: maxStoreIterations - left*2048}}
			st, err := r.decodeStore([]byte(text(t, name)), true)
			if len(st.keys) != wantKeys {
				t.Errorf("%s, with room for %d derivations: got %d keys", name, left, len(st.keys))
			}
			if wantKeys == 0 {
				wantError(t, errors.Join(err, errors.Join(st.skipped...)), "iterations in total")
			}
		}
	}
}

func FuzzPKCS12(f *testing.F) {
	for _, name := range []string{"openssl.p12", "legacy.p12", "unmarked.p12"} {
		f.Add([]byte(text(f, name)))
	}
	f.Add([]byte("\x30\x80\x02\x01\x03\x24\x80\x04\x81\x01a\x04\x01b\x00\x00\x00\x00"))
	f.Fuzz(func(t *testing.T, data []byte) {
		if der, _, err := toDER(data, 0); err == nil {
			if again, rest, err := toDER(der, 0); err != nil || len(rest) > 0 || !bytes.Equal(again, der) {
				t.Errorf("%x became %x, and then %x: %v", data, der, again, err)
			}
		}
		// Without a password there is no MAC check, which would stop every mutation.
		for _, password := range []string{"", "store-S3cret"} {
			if st, err := (storeSettings{path: "store", password: password}).decode(data, true); err == nil && st.keys[0].Leaf == nil {
				t.Error("a key has no certificate")
			}
		}
	})
}
