//go:build integration

package security

import (
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/auth/scram"
	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/protocol/client"
)

// expectRefusedPeers declares the warnings after a change of the nodes' password. The running nodes keep
// their old password, so their new connections to each other fail.
func expectRefusedPeers(t *testing.T) {
	nodelog.Expect(t, "SASL_AUTHENTICATION_FAILED")
}

// A controller reads its own log before it listens, so the credentials that it was
// formatted with do not come back while it waits for a quorum.
func TestChangedCredentialsSurviveAFullStop(t *testing.T) {
	t.Parallel()
	const password, iterations = "rotated", 4096
	s := harness.NewSecurity(t, "SASL_PLAINTEXT", "SCRAM-SHA-256")
	c := s.StartCluster(3)
	w := harness.NewWorld(t, c, s.Options("admin")...)
	salted, err := scram.SHA256.SaltedPassword(password, []byte("salt"), iterations)
	check.NoError(t, err)
	expectRefusedPeers(t)
	// The brokers can no longer forward a request afterwards, so this request bypasses the wait of Ask.
	_, err = w.Client.Request(w.Within(), &kmsg.AlterUserSCRAMCredentialsRequest{
		Deletions:  []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: "bob", Mechanism: 1}},
		Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{{Name: harness.NodeUser, Mechanism: 1, Iterations: iterations, Salt: []byte("salt"), SaltedPassword: salted}},
	})
	check.NoError(t, err)
	logsIn := func(n *harness.Node, user, password string) bool {
		conn, err := client.Dial(w.Within(), n.Controller, client.Config{SASL: s.Login(user, password)})
		return err == nil && conn.Close() == nil
	}
	for _, n := range c.Nodes {
		w.Await("the new password", func() bool { return logsIn(n, harness.NodeUser, password) })
	}
	for _, n := range c.Nodes {
		n.Kill()
		text, err := os.ReadFile(n.Config())
		if err == nil {
			err = os.WriteFile(n.Config(), []byte(strings.ReplaceAll(string(text), harness.Password(harness.NodeUser), password)), 0o600)
		}
		check.NoError(t, err)
	}

	alone := c.Nodes[0]
	alone.Launch()
	w.Await("the controller listener", func() bool { return logsIn(alone, "alice", harness.Password("alice")) })
	for _, user := range []string{"bob", harness.NodeUser} {
		if logsIn(alone, user, harness.Password(user)) {
			t.Errorf("%s logs in with the password of storage format", user)
		}
	}
	alone.Kill()
	c.Restart()
	w.Create("t", 1)
	w.AwaitISR("t", 1, 2, 3)
}
