//go:build integration

package harness

import (
	"crypto/tls"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/internal/security/certs/certstest"
)

// NodeUser is the user that nodes authenticate as.
const NodeUser = "node"

// Users are the users that a Security knows. Their principals are User:NAME.
var Users = []string{NodeUser, "admin", "alice", "bob"}

// Password returns a user's password.
func Password(user string) string { return user + "-S3cret" }

// Authorizer are the settings of an authorizer whose super users are the nodes and admin.
var Authorizer = []string{
	"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
	"super.users=User:" + NodeUser + ";User:admin",
}

// Security secures both listeners of nodes with one protocol. The listeners keep their
// names, PLAINTEXT and CONTROLLER. With SSL, users are identified by their certificates.
//
//	s := harness.NewSecurity(t, "SASL_SSL", "SCRAM-SHA-256")
//	c := s.StartCluster(3, harness.Authorizer...)
//	w := harness.NewWorld(t, c, s.Options("admin")...)
type Security struct {
	Protocol, Mechanism string
	// CA issues the certificates of nodes and users.
	CA *certstest.CA
	// KeyStore and TrustStore are the PEM files that all nodes use.
	KeyStore, TrustStore string

	t *testing.T
}

// NewSecurity generates the stores. mechanism is PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512, or
// empty for the protocol SSL.
func NewSecurity(t *testing.T, protocol, mechanism string) *Security {
	t.Helper()
	dir, ca := t.TempDir(), certstest.NewCA(t, "ca")
	return &Security{
		Protocol: protocol, Mechanism: mechanism, CA: ca, t: t,
		KeyStore:   certstest.WriteFile(t, filepath.Join(dir, "node.pem"), ca.Issue(t, NodeUser).KeyStore(t, certstest.PEM)),
		TrustStore: certstest.WriteFile(t, filepath.Join(dir, "ca.pem"), certstest.TrustStore(t, certstest.PEM, ca)),
	}
}

func (s *Security) usesTLS() bool  { return strings.HasSuffix(s.Protocol, "SSL") }
func (s *Security) usesSASL() bool { return strings.HasPrefix(s.Protocol, "SASL_") }

// Settings returns the lines of a node's server.properties, followed by more.
func (s *Security) Settings(more ...string) []string {
	lines := []string{
		"listener.security.protocol.map=PLAINTEXT:" + s.Protocol + ",CONTROLLER:" + s.Protocol,
		"inter.broker.listener.name=PLAINTEXT",
	}
	if s.usesTLS() {
		lines = append(lines, "ssl.keystore.type=PEM", "ssl.keystore.location="+s.KeyStore,
			"ssl.truststore.type=PEM", "ssl.truststore.location="+s.TrustStore,
			"ssl.client.auth=required", "ssl.principal.mapping.rules=RULE:^.*CN=([^,]*).*$/$1/")
	}
	if s.usesSASL() {
		jaas := s.jaas(NodeUser, Password(NodeUser))
		if s.Mechanism == "PLAIN" {
			for _, user := range Users {
				jaas += fmt.Sprintf(" user_%s=%q", user, Password(user))
			}
		}
		key := strings.ToLower(s.Mechanism) + ".sasl.jaas.config="
		lines = append(lines, "sasl.enabled.mechanisms="+s.Mechanism,
			"sasl.mechanism.inter.broker.protocol="+s.Mechanism, "sasl.mechanism.controller.protocol="+s.Mechanism,
			"listener.name.plaintext."+key+jaas+";", "listener.name.controller."+key+jaas+";")
	}
	return append(lines, more...)
}

// jaas returns a login module without the final semicolon.
func (s *Security) jaas(user, password string) string {
	module := "scram.ScramLoginModule"
	if s.Mechanism == "PLAIN" {
		module = "plain.PlainLoginModule"
	}
	return fmt.Sprintf("org.apache.kafka.common.security.%s required username=%q password=%q", module, user, password)
}

// FormatOptions returns the options of storage format that create the SCRAM users.
func (s *Security) FormatOptions() []string {
	if !strings.HasPrefix(s.Mechanism, "SCRAM") {
		return nil
	}
	var options []string
	for _, user := range Users {
		options = append(options, "--add-scram", fmt.Sprintf("%s=[name=%s,password=%s]", s.Mechanism, user, Password(user)))
	}
	return options
}

// Start is the function Start with this security.
func (s *Security) Start(settings ...string) *Node {
	s.t.Helper()
	n := Configured(s.t, "", s.Settings(settings...)...)
	n.Format(s.FormatOptions()...)
	n.Restart()
	return n
}

// StartCluster is the function StartCluster with this security.
func (s *Security) StartCluster(count int, settings ...string) *Cluster {
	s.t.Helper()
	c := ConfiguredCluster(s.t, "", count, s.Settings(settings...)...)
	for _, n := range c.Nodes {
		n.Format(s.FormatOptions()...)
	}
	c.Restart()
	return c
}

// TLS returns the TLS configuration of a user's client, or nil if the protocol has no TLS.
func (s *Security) TLS(user string) *tls.Config {
	if !s.usesTLS() {
		return nil
	}
	config := &tls.Config{RootCAs: s.CA.Pool(), ServerName: "localhost"}
	if !s.usesSASL() {
		config.Certificates = []tls.Certificate{s.CA.Issue(s.t, user).TLS()}
	}
	return config
}

// Login returns a client's SASL mechanism, or nil if the protocol has no SASL.
func (s *Security) Login(user, password string) sasl.Mechanism {
	switch s.Mechanism {
	case "PLAIN":
		return plain.Auth{User: user, Pass: password}.AsMechanism()
	case "SCRAM-SHA-256":
		return scram.Auth{User: user, Pass: password}.AsSha256Mechanism()
	case "SCRAM-SHA-512":
		return scram.Auth{User: user, Pass: password}.AsSha512Mechanism()
	}
	return nil
}

// Options returns the options with which a franz-go client connects as a user.
func (s *Security) Options(user string) []kgo.Opt {
	var opts []kgo.Opt
	if s.usesTLS() {
		opts = append(opts, kgo.DialTLSConfig(s.TLS(user)))
	}
	if s.usesSASL() {
		opts = append(opts, kgo.SASL(s.Login(user, Password(user))))
	}
	return opts
}

// CommandConfig writes a user's client properties, followed by more lines, for the
// --command-config of klamm and of Kafka's tools. It returns the file's path.
func (s *Security) CommandConfig(user, password string, more ...string) string {
	s.t.Helper()
	dir, lines := s.t.TempDir(), []string{"security.protocol=" + s.Protocol}
	if s.usesTLS() {
		lines = append(lines, "ssl.truststore.type=PEM", "ssl.truststore.location="+s.TrustStore)
	}
	if s.usesSASL() {
		lines = append(lines, "sasl.mechanism="+s.Mechanism, "sasl.jaas.config="+s.jaas(user, password)+";")
	} else if s.usesTLS() {
		keys := certstest.WriteFile(s.t, filepath.Join(dir, "user.pem"), s.CA.Issue(s.t, user).KeyStore(s.t, certstest.PEM))
		lines = append(lines, "ssl.keystore.type=PEM", "ssl.keystore.location="+keys)
	}
	path := filepath.Join(dir, "client.properties")
	check.NoError(s.t, os.WriteFile(path, []byte(strings.Join(slices.Concat(lines, more), "\n")+"\n"), 0o600))
	return path
}
