package certs

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"strings"
	"testing"
)

func TestFindsSubjectsOutsideNameConstraints(t *testing.T) {
	for file, want := range map[string]int{"intermediate-other-subjects": 1, "intermediate-other-common-name": 1, "intermediate-own-subjects": 0} {
		got := newServer(t, with(nil, keyStoreLocation+"=../../integration/credentials/testdata/corpus/"+file+".pem")).Findings()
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
