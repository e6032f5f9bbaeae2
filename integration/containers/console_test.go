//go:build integration

package containers

import (
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/consolelogin"
	"github.com/klamm/klamm/internal/security/certs/certstest"
)

func TestComposeConsoleIsHealthyBeforeTheBrokers(t *testing.T) {
	forEachFile(t, func(p *project, _ []string) {
		check.Equal(p.t, "a console by default", slices.Contains(p.services(), "console"), false)
		state := func() string {
			return p.Podman("inspect", "--format", "{{.State.Health.Status}} {{.RestartCount}}", containerOf("console"))
		}
		p.up("console")
		check.Equal(p.t, "health and restarts without brokers", state(), "healthy 0")
		p.up()
		p.klamm("topic", "create", "invoices")
		consolelogin.Site{URL: "http://localhost:8080", Enter: p.Words()}.Await(p.t, "/topics", "invoices")
		check.Equal(p.t, "health and restarts", state(), "healthy 0")
		check.Equal(p.t, "published ports", p.Podman("port", containerOf("console")), "8080/tcp -> 127.0.0.1:8080")
	})
}

// consoleWithLogin is a Compose file that adds a listener with SASL, and changes the console as the manual says.
func consoleWithLogin(certificates string) string {
	text := fmt.Sprintf(`services:
  console:
    command: [--login, --https-cert=/tls/tls.crt, --https-key=/tls/tls.key]
    volumes: ["%s:/tls:ro"]
    environment: {KLAMM_BOOTSTRAP_SERVER: "klamm-1:9095"}
`, certificates)
	for id := 1; id <= 3; id++ {
		text += fmt.Sprintf(`  klamm-%d:
    environment:
      KAFKA_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093,USERS://:9095
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://klamm-%[1]d:9092,CONTROLLER://klamm-%[1]d:9093,USERS://klamm-%[1]d:9095
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,USERS:SASL_PLAINTEXT
      KAFKA_SASL_ENABLED_MECHANISMS: SCRAM-SHA-512
`, id)
	}
	return text
}

func TestComposeConsoleStartsAsPrintedAndTakesALogin(t *testing.T) {
	p := newProject(t, checkout+"/deploy/compose/compose.yaml", "localhost:19092")
	commands := check.Blocks(check.Section(t, checkout+"/docs/operate/console.md", "As a service"), "sh")[2]
	p.services() // this needs Compose, and says how to install it
	p.WithHealthChecks(func() { p.Run("env", "--chdir", checkout, "bash", "-ec", defineDocker+commands) })
	p.klamm("topic", "create", "invoices")
	consolelogin.Site{URL: "http://localhost:8080", Enter: p.Words()}.Await(t, "/topics", "invoices")
	_, err := p.TryPodman("secret\n", "exec", "--interactive", containerOf("klamm-1"), "klamm", "user", "set", "alice")
	check.NoError(t, err)

	dir, ca := t.TempDir(), certstest.NewCA(t, "ca")
	identity := ca.Issue(t, "console", certstest.Hosts("localhost"))
	check.NoError(t, os.WriteFile(dir+"/tls.crt", identity.ChainPEM(), 0o644))
	check.NoError(t, os.WriteFile(dir+"/tls.key", identity.KeyPEM(t), 0o644))
	check.WriteFile(t, dir+"/ca.pem", certstest.TrustStore(t, certstest.PEM, ca))
	check.WriteFile(t, dir+"/login.yaml", consoleWithLogin(dir))
	p.compose("kill")
	p.file += ":" + dir + "/login.yaml"
	p.up("console")
	p.up()
	site := consolelogin.Site{URL: "https://localhost:8080", Enter: p.Words(), Flags: []string{"--cacert", dir + "/ca.pem"}}
	check.Contains(t, site.LogIn(t, "alice", "secret"), "invoices")
}
