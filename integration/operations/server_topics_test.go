//go:build integration

package operations

import (
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
)

// The production profile runs this with split roles, TLS, SCRAM and ACLs.
func TestEveryNodeOfAClusterMayHaveTheSameTopicsToCreate(t *testing.T) {
	t.Parallel()
	c := harness.ConfiguredCluster(t, "", 3)
	for _, n := range c.All() {
		n.Wrap("env", "KAFKA_CREATE_TOPICS=orders:6:3,prices:3:1:compact")
	}
	for _, n := range c.Nodes {
		n.Format()
	}
	c.Restart()
	w := harness.NewWorld(t, c)
	for _, n := range c.Nodes {
		w.Await("the end of the start", func() bool { return strings.Contains(n.Log(), "Transitioning from RECOVERY to RUNNING") })
	}
	s := newShell(w)
	s.await(0, "cluster health --json", `"topics": 2`, `"partitions": 9`)
	s.expect(0, "config describe prices", "compact")
}
