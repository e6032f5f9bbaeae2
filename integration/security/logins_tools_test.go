//go:build integration

package security

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	franzscram "github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

// tool runs one of Kafka's tools as alice, unless more properties say otherwise.
func (s *site) tool(name, args string, more ...string) (string, error) {
	a := attempt{saslSSL, scram512}
	return check.TryOutput(s.t, "", slices.Concat(s.env(),
		[]string{harness.KafkaTools(s.t), name, "--bootstrap-server", s.addresses[a.listener], "--command-config", s.propertiesFile(a, more...)},
		strings.Fields(args))...)
}

func (s *site) expectTool(want, name, args string, more ...string) string {
	s.t.Helper()
	out, err := s.tool(name, args, more...)
	if err != nil || !strings.Contains(out, want) {
		s.t.Fatalf("%s %s: want %q, got %v\n%s", name, args, want, err, out)
	}
	return out
}

func TestKafkaConfigsManagesScramUsers(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	s := startSite(t, siteOptions{})
	const user = " --entity-type users --entity-name "
	carol := franzscram.Auth{User: "carol", Pass: password}
	s.expectTool("Completed", "configs", "--alter --add-config SCRAM-SHA-256=[iterations=8192,password="+password+"]"+user+"carol")
	s.Await("carol's login", func() bool { return s.ping(carol.AsSha256Mechanism()) == nil })
	s.expectRefused("another mechanism", s.ping(carol.AsSha512Mechanism()))
	s.expectTool("SCRAM-SHA-256=iterations=8192", "configs", "--describe"+user+"carol")

	// A user of format --add-scram stays deleted after a restart.
	alice := s.franzLogin(attempt{saslSSL, scram256})
	check.NoError(t, s.ping(alice))
	s.expectTool("Completed", "configs", "--alter --delete-config SCRAM-SHA-256"+user+"alice")
	s.Await("the deletion", func() bool { return s.ping(alice) != nil })
	s.Nodes[0].Stop()
	s.Nodes[0].Restart()
	s.Await("carol's login after the restart", func() bool { return s.ping(carol.AsSha256Mechanism()) == nil })
	s.expectRefused("a deleted user", s.ping(alice))
}

func TestKafkaDelegationTokens(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	s := startSite(t, siteOptions{settings: []string{"delegation.token.secret.key=token-S3cret"}})
	const tool = "delegation-tokens"
	out := s.expectTool("User:alice", tool, "--create --max-life-time-period -1 --renewer-principal User:bob")
	row := regexp.MustCompile(`(?m)^(\S+)\s+(\S+==)\s+User:alice`).FindStringSubmatch(out)
	if row == nil {
		t.Fatalf("no token in\n%s", out)
	}
	id, hmac := row[1], row[2]
	token := franzscram.Auth{User: id, Pass: hmac, IsToken: true}
	s.Await("the token's login", func() bool { return s.ping(token.AsSha256Mechanism()) == nil })
	s.expectTool(id, tool, "--describe --owner-principal User:alice")

	withToken := fmt.Sprintf("sasl.jaas.config="+kafkaSecurity+"scram.ScramLoginModule required username=%q password=%q tokenauth=true;", id, hmac)
	s.expectTool("Created topic", "topics", "--create --topic by-token", withToken)
	if _, err := s.tool(tool, "--create --max-life-time-period -1", withToken); err == nil || !strings.Contains(err.Error(), "not allowed") {
		t.Errorf("a token that creates a token: %v", err)
	}

	s.expectTool("Completed renew", tool, "--renew --renew-time-period 3600000 --hmac "+hmac)
	check.NoError(t, s.ping(token.AsSha512Mechanism()))
	s.expectTool("Completed expire", tool, "--expire --expiry-time-period -1 --hmac "+hmac)
	s.Await("the token's removal", func() bool { return s.ping(token.AsSha256Mechanism()) != nil })
	s.expectRefused("an expired token", s.ping(token.AsSha256Mechanism()))
}
