//go:build integration

package security

import (
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

// TestMechanismsBetweenNodes uses each mechanism for Raft, the controller's clients and
// replication. The failover makes the nodes log in again.
func TestMechanismsBetweenNodes(t *testing.T) {
	t.Parallel()
	for _, mechanism := range mechanisms {
		t.Run(mechanism, func(t *testing.T) {
			if mechanism != oauth && mechanism != gssapi {
				harness.Soak(t) // cluster_test.go covers passwords between nodes
			}
			t.Parallel()
			s := startSite(t, siteOptions{nodes: 3, between: mechanism})
			s.Create("before", 3)
			s.AwaitISR("before", 1, 2, 3)
			s.Produce("before", "1")
			s.provider.Rotate()

			id := s.Controller()
			s.Node(id).Kill()
			s.AwaitISR("before", s.Others(id)...)
			s.Produce("before", "2")
			s.Node(id).Restart()
			s.AwaitISR("before", 1, 2, 3)
			s.CreateAt(id, "after", 1)
			s.MustHave("before", []string{"1", "2"})
		})
	}
}

func TestCommandsLogIn(t *testing.T) { testCommands(t, "") }

// TestCommandsLogInToKafka checks the client that nodes also use against Java's server side.
func TestCommandsLogInToKafka(t *testing.T) {
	harness.Soak(t)
	testCommands(t, harness.Kafka)
}

func testCommands(t *testing.T, kind harness.Kind) {
	t.Parallel()
	s := startSite(t, siteOptions{kind: kind})
	s.CreateOn("ready", []int32{1})
	status := func(a attempt, more ...string) (string, error) {
		return check.TryOutput(t, "", append(s.env(), harness.Binary(t), "quorum", "status",
			"--bootstrap-server", s.addresses[a.listener], "--command-config", s.propertiesFile(a, more...))...)
	}
	for _, a := range append(attempts(mechanisms...), attempt{unsigned, oauth}) {
		if _, err := status(a); err != nil {
			t.Errorf("%s: %v", a.topic(), err)
		}
	}
	const fromCache = "sasl.jaas.config=com.sun.security.auth.module.Krb5LoginModule required useTicketCache=true;"
	if _, err := status(attempt{saslSSL, gssapi}, fromCache); err == nil || !strings.Contains(err.Error(), "run kinit") {
		t.Errorf("without a ticket cache: %v", err)
	}
	s.kdc.kinit("alice")
	if _, err := status(attempt{saslSSL, gssapi}, fromCache); err != nil {
		t.Errorf("with a ticket cache: %v", err)
	}
}
