package security

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/config/properties"
	"github.com/klamm/klamm/internal/security/certs/certstest"
	"github.com/klamm/klamm/protocol"
)

const plainLogin = `org.apache.kafka.common.security.plain.PlainLoginModule required username="node" password="p" user_node="p";`

// broker has SASL on its own listener and towards the controllers.
const broker = `process.roles=broker
node.id=1
listeners=IN://localhost:9092
inter.broker.listener.name=IN
controller.listener.names=CTL
controller.quorum.voters=2@localhost:9093
listener.security.protocol.map=IN:SASL_PLAINTEXT,CTL:SASL_PLAINTEXT
sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256
sasl.mechanism.inter.broker.protocol=PLAIN
sasl.mechanism.controller.protocol=SCRAM-SHA-512
connections.max.reauth.ms=1000
listener.name.in.scram-sha-256.connections.max.reauth.ms=2000
listener.name.in.sasl.server.max.receive.size=4096
listener.name.in.plain.sasl.jaas.config=` + plainLogin + `
listener.name.in.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
listener.name.ctl.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="node" password="p";
`

func load(t *testing.T, more ...string) *Security {
	t.Helper()
	return loadFile(t, broker, more...)
}

func loadFile(t *testing.T, file string, more ...string) *Security {
	t.Helper()
	props, err := properties.Parse(strings.NewReader(file + "log.dirs=" + t.TempDir() + "\n" + strings.Join(more, "\n")))
	if err != nil {
		t.Fatal(err)
	}
	cfg, err := config.Parse("server.properties", props)
	if err != nil || len(cfg.Warnings) > 0 {
		t.Fatalf("%v, %+v", err, cfg)
	}
	s, err := New(Config{Node: cfg, Log: zerolog.Nop()})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestOverridesReachListenersAndPeers(t *testing.T) {
	s := load(t)
	secured, err := s.BrokerListener(s.cfg.Node.Listeners.Broker[0])
	if err != nil {
		t.Fatal(err)
	}
	offered := secured.SASL()
	if len(offered) != 2 || offered[0].MaxSession != time.Second || offered[1].MaxSession != 2*time.Second {
		t.Errorf("mechanisms: %+v", offered)
	}
	if secured.TLS != nil || secured.MaxLoginFrame != 4096 || secured.FailureDelay != 100*time.Millisecond {
		t.Errorf("%+v", secured)
	}
	if brokers, controllers := s.PeerLogin("IN").Name(), s.PeerLogin("CTL").Name(); brokers != "PLAIN" || controllers != "SCRAM-SHA-512" {
		t.Errorf("logins: %s to brokers, %s to controllers", brokers, controllers)
	}
}

func TestValidateRefusesWhatCannotBeLoaded(t *testing.T) {
	s := load(t)
	const jaas = "listener.name.in.plain.sasl.jaas.config"
	for _, test := range []struct{ key, value, want string }{
		{jaas, strings.Replace(plainLogin, ";", ` user_ann="S3cret";`, 1), ""},
		{jaas, strings.Replace(plainLogin, ";", ` user_ann="${file:/S3cret:ann}";`, 1), "refers to a config provider"},
		{jaas, `Module required password="S3cret`, "listener IN"},
		{"listener.name.in.sasl.enabled.mechanisms", "SCRAM-SHA-256", "not in the listener's sasl.enabled.mechanisms"},
		{"listener.name.ctl.scram-sha-512.sasl.jaas.config", "S3cret", "listener CTL"},
	} {
		err := s.Validate(map[string]string{test.key: test.value})
		if test.want == "" && err == nil {
			continue
		}
		if test.want == "" || !errors.Is(err, protocol.ErrInvalidRequest) || !strings.Contains(err.Error(), test.want) || strings.Contains(err.Error(), "S3cret") {
			t.Errorf("%s: %v, want %q", test.value, err, test.want)
		}
	}
}

func TestProvidersInDynamicSettings(t *testing.T) {
	const class = "org.apache.kafka.common.config.provider.DirectoryConfigProvider"
	open, closed := t.TempDir(), t.TempDir()
	for _, dir := range []string{open, closed} {
		if err := errors.Join(os.WriteFile(filepath.Join(dir, "ann"), []byte("S3cret,x"), 0o600), syscall.Mkfifo(filepath.Join(dir, "pipe"), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	free, limited := load(t), load(t, "config.providers=d", "config.providers.d.class="+class, "config.providers.d.param.allowed.paths="+open)
	disabled := load(t)
	disabled.properties = map[string]string{allowedProvidersProperty: "none"}
	const jaas = "listener.name.in.plain.sasl.jaas.config"
	login := func(reference string) string {
		return strings.Replace(plainLogin, ";", ` user_ann="${`+reference+`}";`, 1)
	}
	for _, test := range []struct {
		s                *Security
		key, value, want string
	}{
		{free, jaas, login("d:" + closed + ":ann"), ""},
		{free, jaas, login("d:" + open + ":missing"), "no such file"},
		{free, jaas, login("d:" + open + ":pipe"), "regular file"},
		{free, "listener.name.in.sasl.enabled.mechanisms", "${d:" + open + ":ann}", "the broker's log has the reason"},
		{disabled, jaas, login("d:" + open + ":ann"), allowedProvidersProperty},
		{limited, jaas, login("d:" + open + ":ann"), ""},
		{limited, jaas, login("d:" + closed + ":ann"), "outside allowed.paths"},
		{limited, jaas, login("other:" + closed + ":ann"), "declare the provider there"},
	} {
		dynamic := map[string]string{
			test.key: test.value, "config.providers": "d,other", "config.providers.d.class": class, "config.providers.other.class": class,
			"config.providers.d.param.allowed.paths": "/",
		}
		err := test.s.Validate(dynamic)
		if (err == nil) != (test.want == "") || err != nil && (!strings.Contains(err.Error(), test.want) || strings.Contains(err.Error(), "S3cret")) {
			t.Errorf("%s: %v, want %q", test.value, err, test.want)
		}
		if _, a, err := test.s.load(test.s.peers["IN"], dynamic); err == nil && !strings.Contains(a.settings["plain.sasl.jaas.config"], `user_ann="S3cret,x"`) {
			t.Errorf("%s is not resolved", test.value)
		}
	}
}

// provide returns dynamic configs that declare a provider, and a reference to a file with the content.
func provide(t *testing.T, content string) (dynamic map[string]string, reference string) {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "file"), []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return map[string]string{
		"config.providers": "d", "config.providers.d.class": "org.apache.kafka.common.config.provider.DirectoryConfigProvider",
	}, "${d:" + dir + ":file}"
}

// Errors split, quote and shorten the values of settings that are not passwords.
func TestProvidedValuesStayOutOfTheLog(t *testing.T) {
	s := load(t)
	store := certstest.WriteFile(t, filepath.Join(t.TempDir(), "pem"), certstest.NewCA(t, "root").Issue(t, "node").KeyStore(t, certstest.PEM))
	for _, key := range []string{
		"in.sasl.enabled.mechanisms", "in.plain.sasl.jaas.config", "tls.ssl.cipher.suites", "tls.ssl.enabled.protocols",
		"tls.ssl.principal.mapping.rules", "tls.ssl.keystore.location", "tls.ssl.keystore.type",
	} {
		for _, content := range []string{"S3cret,x", "x\nS3cret\n", `x"S3cret`, strings.Repeat("S3cret", 200)} {
			var log bytes.Buffer
			s.cfg.Log = zerolog.New(&log)
			dynamic, reference := provide(t, content)
			dynamic["listeners"] = "IN://localhost:9092,TLS://localhost:9094"
			dynamic["listener.security.protocol.map"] = "IN:SASL_PLAINTEXT,CTL:SASL_PLAINTEXT,TLS:SSL"
			dynamic["listener.name.tls.ssl.keystore.location"] = store
			dynamic["listener.name."+key] = reference
			err := s.Validate(dynamic)
			if err == nil || log.Len() == 0 || strings.Contains(strings.ToLower(err.Error()+log.String()), "s3cret") {
				t.Errorf("%s=%.20q: got %v and the log %.300s", key, content, err, &log)
			}
		}
	}
}

func TestRepeatedReferencesAreLimited(t *testing.T) {
	dynamic, reference := provide(t, strings.Repeat("x", 1<<20))
	dynamic["listener.name.in.plain.sasl.jaas.config"] = strings.Replace(plainLogin, ";", ` user_ann="`+strings.Repeat(reference, 5)+`";`, 1)
	if err := load(t).Validate(dynamic); err == nil || !strings.Contains(err.Error(), "more than 4194304 bytes") {
		t.Errorf("got %v", err)
	}
}

// A request to read the file again succeeds exactly if the node then uses the file.
func TestOnlyClientListenersReloadACertificateOfAnUntrustedCA(t *testing.T) {
	ca, public := certstest.NewCA(t, "root"), certstest.NewCA(t, "public")
	for listener, want := range map[string]bool{"OUT": true, "IN": false, "CTL": false} {
		file := strings.NewReplacer(":9092", ":9092,OUT://localhost:9094", "map=", "map=OUT:SASL_PLAINTEXT,").Replace(broker)
		file = strings.Replace(file, listener+":SASL_PLAINTEXT", listener+":SASL_SSL", 1)
		settings := []string{
			"listener.name.out.sasl.enabled.mechanisms=PLAIN",
			"listener.name.out.plain.sasl.jaas.config=" + plainLogin,
		}
		stores := certstest.Settings(t, certstest.PEM, ca.Issue(t, "node"), ca)
		for key, value := range stores {
			settings = append(settings, key+"="+value)
		}
		s := loadFile(t, file, settings...)
		path := certstest.WriteFile(t, stores["ssl.keystore.location"], public.Issue(t, "node").KeyStore(t, certstest.PEM))
		err := s.Validate(map[string]string{"listener.name." + strings.ToLower(listener) + ".ssl.keystore.location": path})
		if (err == nil) != want {
			t.Errorf("%s: the request's error is %v", listener, err)
		}
		if changed, err := s.endpoints[listener].tls.Load().reload(); changed != want {
			t.Errorf("%s: reloaded is %t, with the error %v", listener, changed, err)
		}
	}
}

func TestOwnPrincipalFollowsTheCertificateAndTheMappingRules(t *testing.T) {
	ca := certstest.NewCA(t, "ca")
	settings := []string{"ssl.client.auth=required", "ssl.principal.mapping.rules=RULE:^CN=(.*)$/$1/"}
	for key, value := range certstest.Settings(t, certstest.PEM, ca.Issue(t, "node"), ca) {
		settings = append(settings, key+"="+value)
	}
	s := loadFile(t, `process.roles=broker
node.id=1
listeners=IN://localhost:9092,OUT://localhost:9094
inter.broker.listener.name=IN
controller.listener.names=CTL
controller.quorum.voters=2@localhost:9093
listener.security.protocol.map=IN:SSL,OUT:SSL,CTL:PLAINTEXT
`, settings...)
	if !s.IsOwnPrincipal("IN", "User:node") || s.IsOwnPrincipal("IN", "User:CN=node") || s.IsOwnPrincipal("OUT", "User:node") {
		t.Error("the node's principal is not User:node on the inter-broker listener alone")
	}
}
