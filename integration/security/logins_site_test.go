//go:build integration

package security

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/integration/internal/rawconn"
	"github.com/klamm/klamm/internal/security/certs/certstest"
	"github.com/klamm/klamm/internal/security/sasl/oauth/oauthtest"
)

const (
	patience = 3 * time.Minute
	password = "user-S3cret" // of every user

	plain    = "PLAIN"
	scram256 = "SCRAM-SHA-256"
	scram512 = "SCRAM-SHA-512"
	oauth    = "OAUTHBEARER"
	gssapi   = "GSSAPI"

	// The listeners for clients. The first also serves the other brokers.
	saslPlaintext = "PLAINTEXT"
	saslSSL       = "SASL_SSL"
	mutualTLS     = "SSL"
	unsigned      = "UNSIGNED" // OAUTHBEARER with Kafka's default validator

	kafkaSecurity = "org.apache.kafka.common.security."
	loginHandler  = kafkaSecurity + "oauthbearer.OAuthBearerLoginCallbackHandler"
)

var (
	mechanisms = []string{plain, scram256, scram512, oauth, gssapi}
	protocolOf = map[string]string{saslPlaintext: "SASL_PLAINTEXT", saslSSL: "SASL_SSL", mutualTLS: "SSL", unsigned: "SASL_PLAINTEXT"}
)

// site is a cluster whose listeners offer every mechanism, and the services that they need.
type site struct {
	*harness.World
	t         *testing.T
	dir       string
	kdc       *kdc
	provider  *oauthtest.Provider
	ca        *certstest.CA
	alice     *certstest.Identity
	addresses map[string]string // of the first node, by listener
}

type siteOptions struct {
	kind          harness.Kind
	nodes         int           // 1 if zero
	between       string        // the nodes' own mechanism; PLAIN if empty
	tokenLifetime time.Duration // an hour if zero
	settings      []string
}

func (s *site) file(name string) string { return filepath.Join(s.dir, name) }

func startSite(t *testing.T, o siteOptions) *site {
	t.Helper()
	// One listener accepts unsigned tokens on purpose, and the nodes get the variables of Kafka's launcher.
	nodelog.Expect(t, "accepts unsigned tokens", "KAFKA_JVM")
	s := &site{t: t, dir: t.TempDir(), kdc: startKDC(t), ca: certstest.NewCA(t, "ca")}
	s.provider = oauthtest.New(t, cmp.Or(o.tokenLifetime, time.Hour))
	s.provider.Start()
	s.alice = s.ca.Issue(t, "alice")
	for name, data := range map[string][]byte{
		"ca.pem": s.ca.ChainPEM(), "node.pem": s.ca.Issue(t, "kafka").KeyStore(t, certstest.PEM),
		"alice.pem": s.alice.KeyStore(t, certstest.PEM), "alice.crt": s.alice.ChainPEM(), "alice.key": s.alice.KeyPEM(t),
		// PLAIN, SCRAM and GSSAPI use this file. OAUTHBEARER must have a configuration of its own.
		"jaas.conf": fmt.Appendf(nil, "// for all listeners\nKafkaServer {\n%s user_kafka=%[2]q user_alice=%[2]q user_bob=%[2]q;\n%s;\n%s storeKey=true;\n};\n",
			s.module(plain, "kafka"), password, s.module(scram256, "kafka"), s.module(gssapi, servicePrincipal)),
	} {
		certstest.WriteFile(t, s.file(name), data)
	}

	cluster := harness.ConfiguredCluster(t, o.kind, cmp.Or(o.nodes, 1), append(s.settings(cmp.Or(o.between, plain)), o.settings...)...)
	var users []string
	for _, user := range []string{"kafka", "alice"} {
		for _, mechanism := range []string{scram256, scram512} {
			users = append(users, "--add-scram", fmt.Sprintf("%s=[name=%s,password=%s]", mechanism, user, password))
		}
	}
	for _, n := range slices.Backward(cluster.Nodes) {
		s.addresses = map[string]string{saslPlaintext: n.Address}
		listeners := "listeners=CONTROLLER://" + n.Controller + ",PLAINTEXT://" + n.Address
		for _, name := range []string{saslSSL, mutualTLS, unsigned} {
			s.addresses[name] = "localhost:" + harness.FreePort(t)
			listeners += "," + name + "://" + s.addresses[name]
		}
		n.Configure(listeners)
		n.Format(users...)
		n.Wrap(s.env("-Djava.security.auth.login.config=" + s.file("jaas.conf"))...)
	}
	cluster.Restart()
	s.World = harness.NewWorld(t, cluster, kgo.SASL(s.franzLogin(attempt{saslPlaintext, plain})))
	for _, address := range s.addresses { // the harness has waited for only one listener
		s.Await("the listener "+address, func() bool { return rawconn.Accepts(address) })
	}
	t.Cleanup(func() {
		for _, n := range cluster.Nodes {
			if strings.Contains(n.Log(), "S3cret") {
				t.Error("a node has logged a secret")
			}
		}
	})
	return s
}

func (s *site) settings(between string) []string {
	lines := []string{
		harness.WithMetrics, "offsets.topic.replication.factor=1", "offsets.topic.num.partitions=1", "group.initial.rebalance.delay.ms=0",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:kafka;User:alice",
		"listener.security.protocol.map=CONTROLLER:SASL_SSL,PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL,SSL:SSL,UNSIGNED:SASL_PLAINTEXT",
		"inter.broker.listener.name=PLAINTEXT", "sasl.mechanism.inter.broker.protocol=" + between, "sasl.mechanism.controller.protocol=" + between,
		"ssl.keystore.type=PEM", "ssl.keystore.location=" + s.file("node.pem"), "ssl.truststore.type=PEM", "ssl.truststore.location=" + s.file("ca.pem"),
		"ssl.client.auth=required", "ssl.principal.mapping.rules=RULE:^CN=(.*)$/$1/",
		"sasl.enabled.mechanisms=" + strings.Join(mechanisms, ","), "sasl.kerberos.service.name=kafka",
		"sasl.oauthbearer.jwks.endpoint.url=" + s.provider.URL + "/keys", "sasl.oauthbearer.token.endpoint.url=" + s.provider.URL + "/token",
		"sasl.oauthbearer.expected.issuer=" + oauthtest.Issuer, "sasl.oauthbearer.expected.audience=" + oauthtest.Audience,
		"listener.name.unsigned.sasl.enabled.mechanisms=" + oauth,
		"listener.name.unsigned.oauthbearer.sasl.jaas.config=" + kafkaSecurity + "oauthbearer.OAuthBearerLoginModule required;",
	}
	for _, listener := range []string{"controller", "plaintext", "sasl_ssl"} {
		prefix := "listener.name." + listener + ".oauthbearer.sasl."
		lines = append(lines, prefix+"jaas.config="+s.module(oauth, "kafka")+";", prefix+"login.callback.handler.class="+loginHandler,
			prefix+"server.callback.handler.class="+kafkaSecurity+"oauthbearer.OAuthBearerValidatorCallbackHandler")
	}
	return lines
}

// env returns the command prefix of nodes and clients.
func (s *site) env(javaOptions ...string) []string {
	return s.kdc.env(append(javaOptions, fmt.Sprintf("-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=%s/keys,%[1]s/token", s.provider.URL))...)
}

// module returns a user's JAAS module without the final semicolon.
func (s *site) module(mechanism, user string) string {
	switch mechanism {
	case plain:
		return fmt.Sprintf(kafkaSecurity+"plain.PlainLoginModule required username=%q password=%q", user, password)
	case oauth:
		return fmt.Sprintf(kafkaSecurity+"oauthbearer.OAuthBearerLoginModule required clientId=%q clientSecret=%q", user, oauthtest.Secret)
	case gssapi:
		return fmt.Sprintf("com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true keyTab=%q principal=%q", s.kdc.keytab(user), user+"@"+realm)
	}
	return fmt.Sprintf(kafkaSecurity+"scram.ScramLoginModule required username=%q password=%q", user, password)
}

// attempt is a way for alice to connect. The mechanism is empty for the listener SSL.
type attempt struct{ listener, mechanism string }

func (a attempt) topic() string    { return strings.TrimSuffix(a.listener+"-"+a.mechanism, "-") }
func (a attempt) protocol() string { return protocolOf[a.listener] }
func (a attempt) usesTLS() bool    { return strings.HasSuffix(a.protocol(), "SSL") }

// attempts returns a client certificate, and the mechanisms with and without TLS.
func attempts(mechanisms ...string) []attempt {
	all := []attempt{{listener: mutualTLS}}
	for _, mechanism := range mechanisms {
		all = append(all, attempt{saslPlaintext, mechanism}, attempt{saslSSL, mechanism})
	}
	return all
}

func (s *site) tls(a attempt) *tls.Config {
	config := &tls.Config{RootCAs: s.ca.Pool(), ServerName: "localhost"}
	if a.listener == mutualTLS {
		config.Certificates = []tls.Certificate{s.alice.TLS()}
	}
	return config
}

// properties returns the settings of a Java client, which klamm's commands also read.
func (s *site) properties(a attempt) map[string]string {
	p := map[string]string{"security.protocol": a.protocol(), "ssl.truststore.type": "PEM", "ssl.truststore.location": s.file("ca.pem")}
	switch a.listener {
	case mutualTLS:
		p["ssl.keystore.type"], p["ssl.keystore.location"] = "PEM", s.file("alice.pem")
		return p
	case unsigned:
		p["sasl.jaas.config"] = kafkaSecurity + `oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="alice";`
	default:
		p["sasl.jaas.config"] = s.module(a.mechanism, "alice") + ";"
		if a.mechanism == oauth {
			p["sasl.login.callback.handler.class"], p["sasl.oauthbearer.token.endpoint.url"] = loginHandler, s.provider.URL+"/token"
		}
	}
	p["sasl.mechanism"], p["sasl.kerberos.service.name"] = a.mechanism, "kafka"
	return p
}

// propertiesFile writes an attempt's properties, followed by more lines.
func (s *site) propertiesFile(a attempt, more ...string) string {
	var lines []string
	p := s.properties(a)
	for _, key := range slices.Sorted(maps.Keys(p)) {
		lines = append(lines, key+"="+p[key])
	}
	return certstest.WriteFile(s.t, filepath.Join(s.t.TempDir(), "client.properties"), []byte(strings.Join(append(lines, more...), "\n")+"\n"))
}
