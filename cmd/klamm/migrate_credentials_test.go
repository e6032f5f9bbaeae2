package main

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
)

func TestChecksReportCredentials(t *testing.T) {
	corpus, err := filepath.Abs("../../integration/security/testdata/credentials/corpus")
	if err != nil {
		t.Fatal(err)
	}
	file := serverProperties(t, t.TempDir(), "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,OUTER:SASL_SSL",
		"ssl.keystore.location="+corpus+"/regular.pem", "sasl.enabled.mechanisms=OAUTHBEARER",
		"listener.name.outer.oauthbearer.sasl.server.callback.handler.class=org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler",
		"sasl.oauthbearer.expected.issuer=provider", "sasl.oauthbearer.expected.audience=kafka", jwksURL+corpus+"/rsa.jwks")
	text, err := os.ReadFile(file)
	if err == nil {
		err = os.WriteFile(file, bytes.Replace(text, []byte("\nlisteners="), []byte("\nlisteners=OUTER://localhost:9094,"), 1), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	expectOutput(t, []string{"storage", "format", "-t", "cluster-1", "-c", file}, 0)
	expectOutput(t, []string{"config", "check", "--strict", file}, 0, "is valid")
	for _, test := range []struct {
		key, file, want string
		strict, migrate int // exit codes
	}{
		{jwksURL, "rsa-1024.jwks", `the key "k" are refused: it is an RSA key of 1024 bits`, 2, 0},
		{jwksURL, "key-ops-encrypt.jwks", `"key_ops" does not list "verify"`, 2, 0},
		{jwksURL, "shared-secret.jwks", "it is a shared secret", 2, 0},
		{jwksURL, "ed448.jwks", `"Ed448" is not supported`, 2, 0},
		{"ssl.keystore.location=", "may-not-sign.pem", "its key usage lacks digitalSignature", 2, 0},
		{"ssl.keystore.location=", "sha1-signature.pem", "with SHA1-RSA", 2, 0},
		{"ssl.keystore.location=", "underscore-in-printable.pem", "violates RFC 5280", 2, 1},
		{"ssl.truststore.location=", "unreadable-root-beside.trust.pem", "skipped PEM block 1", 2, 0},
		{"ssl.truststore.location=", "dsa-root-beside.trust.pem", `the key of "CN=dsa" is not supported`, 2, 0},
		{"ssl.truststore.location=", "expired-root.trust.pem", `renew or remove "CN=old root"`, 0, 0},
		{"ssl.truststore.location=", "root-name-constraints.trust.pem", `issued by "CN=constrained"`, 0, 0},
	} {
		override := test.key + filepath.Join(corpus, test.file)
		expectOutput(t, []string{"config", "check", "--strict", file, "--override", override}, test.strict, test.want)
		expectOutput(t, []string{"migrate", "check", file, "--override", override}, test.migrate, test.want)
	}
}

const jwksURL = "sasl.oauthbearer.jwks.endpoint.url=file:"
