package sasl

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/login"
	"github.com/klamm/klamm/metadata"
)

// lookup makes a layer of KEY=VALUE lines.
func lookup(lines ...string) config.Lookup {
	values := map[string]string{}
	for _, line := range lines {
		key, value, _ := strings.Cut(line, "=")
		values[key] = value
	}
	return config.FromMap(values)
}

func serverConfig(lines ...string) ServerConfig {
	return ServerConfig{Listener: "INNER", Get: lookup(lines...), Image: metadata.Empty}
}

// serve returns the first mechanism of a server that runs until the test ends.
func serve(t testing.TB, cfg ServerConfig) login.Mechanism {
	t.Helper()
	s, err := NewServer(cfg)
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error)
	go func() { done <- s.Run(t.Context()) }()
	t.Cleanup(func() {
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return s.Mechanisms()[0]
}

func client(t *testing.T, mechanism string, lines ...string) sasl.Mechanism {
	t.Helper()
	c, err := NewClient(ClientConfig{Mechanism: mechanism, Get: lookup(lines...)})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// logIn runs an exchange to its end.
func logIn(server login.Mechanism, c sasl.Mechanism) (*login.Identity, error) {
	ctx := context.Background()
	session, message, err := c.Authenticate(ctx, "localhost:9092")
	for exchange := server.Start(); err == nil; {
		reply, id, refusal := exchange.Step(ctx, message)
		if refusal != nil {
			return nil, refusal
		}
		if _, message, err = session.Challenge(reply); id != nil {
			return id, err
		}
	}
	return nil, err
}

func expectUser(t *testing.T, server login.Mechanism, c sasl.Mechanism, user string) *login.Identity {
	t.Helper()
	id, err := logIn(server, c)
	if err != nil || id.Principal != "User:"+user {
		t.Fatalf("got %+v, %v; want the user %s", id, err, user)
	}
	return id
}

// expectError checks that an error has a text, and none of the tests' secrets.
func expectError(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "S3cret") {
		t.Errorf("got the error %v, want %q", err, want)
	}
}

func expectRefusal(t *testing.T, server login.Mechanism, c sasl.Mechanism, cause string) *login.Failure {
	t.Helper()
	_, err := logIn(server, c)
	failure, ok := errors.AsType[*login.Failure](err)
	if !ok {
		t.Fatalf("got %v, want a refusal for %q", err, cause)
	}
	expectError(t, err, cause)
	return failure
}

func writeFile(t testing.TB, content string) string {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func passwordClient(t *testing.T, mechanism, user, password string, options ...string) sasl.Mechanism {
	return client(t, mechanism, jaasKey+"="+moduleOf[mechanism]+` required username="`+user+`" password="`+password+`" `+strings.Join(options, " ")+";")
}

const plainUsers = "plain.sasl.jaas.config=" + plainModule + ` required user_alice="S3cret" user_empty="";`

func TestPlain(t *testing.T) {
	server := serve(t, serverConfig("sasl.enabled.mechanisms=PLAIN", plainUsers))
	expectUser(t, server, passwordClient(t, plainName, "alice", "S3cret"), "alice")
	wrong := expectRefusal(t, server, passwordClient(t, plainName, "alice", "S3cret2"), "wrong password")
	unknown := expectRefusal(t, server, passwordClient(t, plainName, "bob", "S3cret"), "unknown user")
	if wrong.Message != unknown.Message || wrong.User != "alice" {
		t.Errorf("got %+v and %+v", wrong, unknown)
	}
	for message, want := range map[string]string{
		"admin\x00alice\x00S3cret": "authorization id", "\x00empty\x00": "empty password", "\x00\x00S3cret": "empty user",
		"alice S3cret": "malformed", "\x00alice\x00S3cret\x00": "malformed",
	} {
		_, _, err := server.Start().Step(t.Context(), []byte(message))
		expectError(t, err, want)
	}
}

func TestJAASPrecedence(t *testing.T) {
	module := func(user string) string {
		return plainModule + ` required username="` + user + `" password="p" user_` + user + `="p";`
	}
	file := writeFile(t, "KafkaServer {"+scramModule+" required; "+module("global")+"}; inner.KafkaServer {"+module("inner")+"}; KafkaClient {"+module("global")+"};")
	for _, test := range []struct{ listener, setting, want string }{
		{"INNER", "", "inner"},
		{"OUTER", "", "global"},
		{"INNER", "plain.sasl.jaas.config=" + module("inline"), "inline"},
		{"INNER", "sasl.jaas.config=" + module("ignored"), "inner"},
	} {
		cfg := serverConfig("sasl.enabled.mechanisms=PLAIN", test.setting)
		cfg.Listener, cfg.JAASFile = test.listener, file
		own, err := NewClient(ClientConfig{Mechanism: plainName, Listener: test.listener, Get: cfg.Get, JAASFile: file})
		if err != nil {
			t.Fatal(err)
		}
		expectUser(t, serve(t, cfg), own, test.want)
		if test.want == "global" {
			tool, err := NewClient(ClientConfig{Mechanism: plainName, Get: lookup(), JAASFile: file})
			if err != nil {
				t.Fatal(err)
			}
			expectUser(t, serve(t, cfg), tool, "global")
		}
	}
}

func TestInvalidConfigurationStopsTheStart(t *testing.T) {
	const plain, bearer = "sasl.enabled.mechanisms=PLAIN", "sasl.enabled.mechanisms=OAUTHBEARER"
	for want, lines := range map[string][]string{
		"GSSAPI in sasl.enabled.mechanisms: the JAAS configuration has no com.sun": nil,
		"is empty":                   {"sasl.enabled.mechanisms="},
		`the mechanism "DIGEST-MD5"`: {"sasl.enabled.mechanisms=DIGEST-MD5"},
		"set listener.name.inner.plain.sasl.jaas.config (a node ignores": {plain, "sasl.jaas.config=x"},
		"plain.sasl.jaas.config: line 1, column 14":                      {plain, `plain.sasl.jaas.config=a required p="S3cret;`},
		"has 2 login modules":                  {plain, "plain.sasl.jaas.config=a required; b required;"},
		`login module "com.example.Ldap"`:      {plain, `plain.sasl.jaas.config=com.example.Ldap required p="S3cret";`},
		"class com.example.Server":             {plain, plainUsers, "plain." + serverHandlerKey + "=com.example.Server"},
		"class com.example.Unprefixed":         {plain, plainUsers, serverHandlerKey + "=com.example.Unprefixed"},
		"class com.example.Login":              {plain, plainUsers, "plain." + loginClassKey + "=com.example.Login"},
		"class com.example.Handler":            {plain, plainUsers, "plain." + loginHandlerKey + "=com.example.Handler"},
		"class com.example.Client":             {plain, plainUsers, clientHandlerKey + "=com.example.Client"},
		"class com.example.Validator":          {bearer, "oauthbearer." + serverHandlerKey + "=com.example.Validator"},
		"class com.example.Jwt":                signedSettings("http://localhost/keys", "sasl.oauthbearer.jwt.validator.class=com.example.Jwt"),
		"has no " + oauthModule:                {bearer},
		"jwks.endpoint.url is not set":         signedSettings(""),
		"is not an https:, http: or file: URL": signedSettings("ftp://u:S3cret@localhost"),
		"not a JSON Web Key Set":               signedSettings("file:" + writeFile(t, "S3cret")),
		"expected.issuer is not set":           signedSettings("http://localhost/keys", "sasl.oauthbearer.expected.issuer="),
		"expected.audience is not set":         signedSettings("http://localhost/keys", "sasl.oauthbearer.expected.audience="),
		"must not be negative":                 signedSettings("http://localhost/keys", "sasl.oauthbearer.clock.skew.seconds=-1"),
	} {
		_, err := NewServer(serverConfig(lines...))
		expectError(t, err, want)
	}
	_, err := NewClient(ClientConfig{Mechanism: scram512Name, Get: lookup(jaasKey + "=" + scramModule + ` required password="S3cret";`)})
	expectError(t, err, "with a username and a password")
}

func TestParseProperties(t *testing.T) {
	for options, want := range map[string]string{
		"-Xmx1G": "", "-Da=b -D" + jaasFileProperty + "=/a\n-D" + jaasFileProperty + "=/b=c": "/b=c",
		"-D" + jaasFileProperty + "==/only": "/only", "-D" + jaasFileProperty + "=file:///url": "/url",
	} {
		if got := ParseProperties(options).JAASFile(); got != want {
			t.Errorf("%s: got %q, want %q", options, got, want)
		}
	}
}

// FuzzMessages sends two messages to each mechanism. Only PLAIN can succeed without a secret
// that the fuzzer lacks.
func FuzzMessages(f *testing.F) {
	f.Add([]byte("\x00alice\x00wrong"), []byte(""))
	f.Add([]byte("n,a=alice,n=alice,r=abc,tokenauth=true"), []byte("c=biws,r=abc,p=AAAA"))
	f.Add([]byte("n,,\x01auth=Bearer eyJhbGciOiJub25lIn0.eyJleHAiOjF9.\x01k=v\x01\x01"), []byte("\x01"))
	cfg := serverConfig(signedSettings("file:"+writeFile(f, `{"keys":[]}`), "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,OAUTHBEARER", plainUsers)...)
	cfg.Bootstrap = append(cfg.Bootstrap, credential(f, "alice", "S3cret", 1))
	s, err := NewServer(cfg)
	if err != nil {
		f.Fatal(err)
	}
	ended, cancel := context.WithCancel(f.Context()) // so that no login waits for a key
	cancel()
	f.Fuzz(func(t *testing.T, first, second []byte) {
		for _, mechanism := range s.Mechanisms() {
			exchange := mechanism.Start()
			for _, message := range [][]byte{first, second} {
				_, id, err := exchange.Step(ended, message)
				if id != nil && !strings.HasSuffix(string(message), "\x00alice\x00S3cret") {
					t.Fatalf("%s accepted %q", mechanism.Name(), message)
				}
				if _, ok := err.(*login.Failure); err != nil && !ok {
					t.Fatalf("%s: %v is not a Failure", mechanism.Name(), err)
				}
			}
		}
	})
}
