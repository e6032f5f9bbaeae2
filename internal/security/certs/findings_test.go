package certs

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"path/filepath"
	"strings"
	"testing"

	"software.sslmate.com/src/go-pkcs12"

	"github.com/klamm/klamm/internal/security/certs/certstest"
)

func TestFindsSubjectsOutsideNameConstraints(t *testing.T) {
	for file, want := range map[string]int{"intermediate-other-subjects": 1, "intermediate-other-common-name": 1, "intermediate-own-subjects": 0} {
		got := newServer(t, with(nil, keyStoreLocation+"=../../../integration/security/testdata/credentials/corpus/"+file+".pem")).Findings()
		if len(got) != want || want > 0 && !strings.Contains(got[0].Text, `the name constraints of the CA "CN=issuing"`) {
			t.Errorf("%s: got %v", file, got)
		}
	}
}

func TestNamesConstraintsOfOtherTypes(t *testing.T) {
	const permitsRegisteredID = "\x30\x07\xa0\x05\x30\x03\x88\x01\x2a"
	ca := &x509.Certificate{
		Extensions:                  []pkix.Extension{{Id: oidNameConstraints, Critical: true, Value: []byte(permitsRegisteredID)}},
		UnhandledCriticalExtensions: []asn1.ObjectIdentifier{oidNameConstraints},
	}
	wantError(t, checkConstraintTypes(ca), "add that CA to the trust stores")
}

// openssl pkcs12 -export -certfile adds CAs to a key without marking them as trusted.
func TestFindsUntrustedCAsBesideAKey(t *testing.T) {
	root, other := certstest.NewCA(t, "root"), certstest.NewCA(t, "other")
	issuing := root.Intermediate(t, "issuing")
	id := issuing.Issue(t, "node")
	for _, test := range []struct {
		cas  []*x509.Certificate
		want string
	}{
		{[]*x509.Certificate{root.Cert, issuing.Cert}, ""},
		{[]*x509.Certificate{other.Cert, issuing.Cert, root.Cert}, `skipped "CN=other": not marked as trusted`},
		{[]*x509.Certificate{issuing.Cert, root.Cert, root.Cert}, `skipped "CN=root": not marked as trusted`},
	} {
		data, err := pkcs12.Modern2023.Encode(id.Key, id.Cert, test.cas, "store-S3cret")
		if err != nil {
			t.Fatal(err)
		}
		path := certstest.WriteFile(t, filepath.Join(t.TempDir(), "node.p12"), data)
		got := newClient(t, with(nil, trustStoreLocation+"="+path, trustPassword)).Findings()
		if test.want == "" && len(got) > 0 || test.want != "" && (len(got) != 1 || !strings.Contains(got[0].Text, test.want)) {
			t.Errorf("got %v, want %q", got, test.want)
		}
	}
}
