package security

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/internal/security/certs"
	"github.com/klamm/klamm/internal/security/sasl"
)

const (
	corpus       = "testdata/credentials/corpus"
	verdictsFile = "verdicts.txt"
	refused      = "refused"
)

// stricter lists what Kafka accepts and klamm refuses, with the message. docs/reference/compatibility.md and
// docs/reference/sasl.md name each kind. A name without a slash stands for clients and servers.
var stricter = map[string]string{
	"root-name-constraints":   `not permitted by any constraint (the chain leads to the CA "CN=constrained")`,
	"underscore-in-printable": "violates RFC 5280",
	"sha1-signature":          `the CA "CN=rsa" has signed "CN=peer,O=acme" with SHA1-RSA`,
	"trust/trust.jceks":       "JCEKS is not supported",
	"keys/cyrillic-password":  "must consist of Latin-1 characters",
	"keys/rsassa-pss.p12":     "not DSA, Ed448 or RSASSA-PSS",
	"keys/ed448.p12":          "not DSA, Ed448 or RSASSA-PSS",
	"oauth/ed448":             `its curve "Ed448" is not supported`,
	"oauth/shared-secret":     "not an asymmetric signature",
}

// looser lists what Kafka refuses although it is safe, with the reason.
var looser = map[string]string{
	"keys/openssl-plain-key.p12": "Java ignores a key that is not encrypted",
	"keys/unused-key-password":   "the store's password opens the key",
	"oauth/x5c-garbage":          "the signature does not need x5c",
	"oauth/null-members":         "null means absent",
}

// messages lists what klamm must say about some of the cases that both refuse.
var messages = map[string]string{
	"intermediate-expired":           `the CA "CN=issuing" is valid only from`,
	"intermediate-other-subjects":    `the name constraints of the CA "CN=issuing"`,
	"intermediate-other-common-name": `the name constraints of the CA "CN=issuing"`,
	"may-not-sign":                   "its key usage lacks digitalSignature",
	"client/server-only":             "its extended key usage lacks clientAuth",
	"client/netscape-server":         "Netscape certificate type",
	"server/missing-intermediate":    `the chain leads to the CA "CN=issuing"`,
	"keys/wrong-password":            "ssl.keystore.password is wrong",
	"keys/no-mac-wrong-password":     "ssl.keystore.password is wrong",
	"keys/key-password-missing":      "set ssl.key.password",
	"trust/trust-altered.p12":        "the store is damaged",
	"trust/no-password-trust.p12":    "set ssl.truststore.password",
	"oauth/rsa-1024":                 "an RSA key of 1024 bits",
	"oauth/key-ops-encrypt":          `"key_ops" does not list "verify"`,
}

func lookUp(table map[string]string, name string) string {
	if kind, rest, _ := strings.Cut(name, "/"); table[name] == "" && (kind == "client" || kind == "server") {
		return table[rest]
	}
	return table[name]
}

// testCase is Corpus.Case of the generator.
type testCase struct {
	Name           string
	Server, Client map[string]string
	Host           string
	Keys, Token    string
}

func TestAcceptsWhatKafkaAccepts(t *testing.T) {
	t.Parallel()
	compareVerdicts(t, corpus, string(check.ReadFile(t, filepath.Join(corpus, verdictsFile))))
}

func compareVerdicts(t *testing.T, dir, verdicts string) {
	kafka := make(map[string]string)
	for line := range strings.Lines(verdicts) {
		name, verdict, _ := strings.Cut(strings.TrimSpace(line), " ")
		kafka[name] = verdict
	}
	for line := range strings.Lines(string(check.ReadFile(t, filepath.Join(dir, "cases.jsonl")))) {
		var c testCase
		check.NoError(t, json.Unmarshal([]byte(line), &c))
		t.Run(c.Name, func(t *testing.T) {
			run := c.handshake
			if c.Token != "" {
				run = c.login
			}
			principal, err := run(t, dir)
			want, message := kafka[c.Name], lookUp(messages, c.Name)
			if difference := lookUp(stricter, c.Name); difference != "" {
				if want == refused {
					t.Error("Kafka refuses it too")
				}
				want, message = refused, difference
			}
			switch {
			case lookUp(looser, c.Name) != "":
				if want != refused || err != nil {
					t.Errorf("expected that only Kafka refuses it; Kafka: %s, klamm: %v", want, err)
				}
			case want != refused:
				if err != nil || principal != want {
					t.Errorf("got %q, %v; want %s", principal, err, want)
				}
			case err == nil:
				t.Errorf("accepted as %s", principal)
			case !strings.Contains(err.Error(), message) || strings.Contains(err.Error(), "S3cret"):
				t.Errorf("got the error %q, want %q", err, message)
			}
		})
	}
}

func within(dir string, settings map[string]string) config.Lookup {
	return func(key string) (string, bool) {
		value, ok := settings[key]
		if ok && strings.HasSuffix(key, ".location") {
			value = filepath.Join(dir, value)
		}
		return value, ok
	}
}

func (c testCase) handshake(t *testing.T, dir string) (principal string, err error) {
	server, serverErr := certs.NewServer(within(dir, c.Server))
	client, clientErr := certs.NewClient(within(dir, c.Client))
	if err := errors.Join(serverErr, clientErr); err != nil {
		return "", err
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check.NoError(t, err)
	defer listener.Close()
	near, err := net.Dial("tcp", listener.Addr().String())
	check.NoError(t, err)
	defer near.Close()
	far, err := listener.Accept()
	check.NoError(t, err)
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer far.Close()
		_, principal, serverErr = server.Handshake(t.Context(), far)
	}()
	_, clientErr = client.Handshake(t.Context(), near, c.Host)
	<-done
	return principal, errors.Join(serverErr, clientErr)
}

func (c testCase) login(t *testing.T, dir string) (string, error) {
	server, err := sasl.NewServer(sasl.ServerConfig{Listener: "IN", Get: config.FromMap(map[string]string{
		"sasl.enabled.mechanisms":                        "OAUTHBEARER",
		"oauthbearer.sasl.server.callback.handler.class": "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler",
		"sasl.oauthbearer.jwks.endpoint.url":             "file:" + filepath.Join(dir, c.Keys),
		"sasl.oauthbearer.expected.issuer":               "provider",
		"sasl.oauthbearer.expected.audience":             "kafka",
	})})
	check.NoError(t, err)
	// A context that has ended keeps the login from waiting for a key that is not in the set.
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	exchange := server.Mechanisms()[0].Start()
	_, id, err := exchange.Step(ctx, []byte("n,,\x01auth=Bearer "+c.Token+"\x01\x01"))
	if id != nil {
		return string(id.Principal), nil
	}
	if err == nil { // the reason follows the client's acknowledgement
		_, _, err = exchange.Step(ctx, []byte{1})
	}
	return "", err
}
