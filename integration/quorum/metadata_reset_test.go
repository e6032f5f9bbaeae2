//go:build integration

package quorum

import (
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

func TestOnlyVoterRecoversFromADamagedRaftStore(t *testing.T) {
	t.Parallel()
	n := harness.Configured(t, harness.Klamm)
	n.Configure("controller.quorum.voters=", "controller.quorum.bootstrap.servers="+n.Controller+",localhost:"+harness.FreePort(t))
	n.Format("--standalone")
	n.Restart()
	harness.MustRun(t, "topic", "create", "orders", "-b", n.Address)
	n.Stop()
	check.WriteFile(t, n.Data("__cluster_metadata-0", "raft.db"), strings.Repeat("damage", 5000))
	check.Contains(t, n.Refuses("its Raft store is damaged"), "klamm metadata recover")

	_, refusal, ok := harness.Run(t, "storage", "reset-metadata", "-c", n.Config(), "--yes")
	check.Equal(t, "the reset succeeds", ok, false)
	check.Contains(t, refusal, "may have the last copy")
	harness.MustRun(t, "metadata", "recover", n.Data(), "--yes")
	n.Restart()
	harness.MustRun(t, "topic", "describe", "orders", "-b", n.Address)
}

func TestHealthWaitsUntilAResetVoterHasItsVote(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	c := newSelfManaged(t, 3, "klamm.quorum.founded.file="+t.TempDir()+"/founded")
	c.start(3, c.nodes...)
	c.awaitVoters(1, 2, 3)
	third := c.nodes[2]
	c.awaitFile(third.Data("__cluster_metadata-0", "klamm.voted"))
	third.Kill()
	harness.MustRun(t, "storage", "reset-metadata", "-c", third.Config(), "--yes")
	third.Restart()
	health := harness.MustRun(t, "cluster", "health", "--wait", "2m", "-b", third.Address)
	check.Contains(t, strings.Join(strings.Fields(health), " "), "voters 1,2,3")
	c.awaitVoters(1, 2, 3)
}
