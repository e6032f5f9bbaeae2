//go:build integration

package failover

import (
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

func TestHealthNamesTheLinkToTheActiveController(t *testing.T) {
	harness.Soak(t)
	harness.NotInProduction(t, "combined nodes")
	t.Parallel()
	c, network := harness.StartHosts(t, 3, minISR)
	w := prepare(t, c, false)
	controller := w.Controller()
	network.Cut(w.id, controller)
	w.awaitInHealth("check the link between nodes %d and %d", w.id, controller)
	network.Heal()
	w.mustRecover()
}

func TestHealthDoesNotAskToStartVotersWhoseDisksStall(t *testing.T) {
	harness.Soak(t)
	harness.NotInProduction(t, "combined nodes")
	t.Parallel()
	w := prepare(t, harness.StartCluster(t, 3, minISR), true)
	var releases []func()
	for _, id := range w.others {
		n := w.Node(id)
		releases = append(releases, w.HangWrites(n, check.Glob(t, n.Data("*", "raft.db"))...))
	}
	w.victim.Kill() // The election needs a write.
	w.awaitInHealth("are running; check their disks")
	for _, release := range releases {
		release()
	}
	w.victim.Restart()
	w.mustRecover()
}
