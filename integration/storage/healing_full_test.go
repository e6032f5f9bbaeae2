//go:build integration

package storage

import (
	"testing"

	"github.com/klamm/klamm/integration/harness"
)

func TestHealingFullLeaderHandsOverToReplicaWithSpace(t *testing.T) {
	t.Parallel()
	const volume, belowReserve = 20 << 20, 400 << 10
	c := harness.ConfiguredCluster(t, "", 2, harness.WithMetrics, "replica.lag.time.max.ms=600000")
	for _, n := range c.Nodes {
		n.MountVolume(volume)
		n.Format()
	}
	c.Restart()
	w := withValues(t, c)

	free1 := w.Node(1).Fill(belowReserve)
	awaitLeader(w, 2)
	w.AwaitISR(topic, 1, 2)
	expectNotElectable(w)
	w.Produce(topic, "without waiting for the full follower")

	free2 := w.Node(2).Fill(belowReserve)
	w.Logged(w.Node(2), "log directory is full")
	w.MustHave(topic, values)
	free1()
	awaitLeader(w, 1)
	w.AwaitISR(topic, 1, 2)
	if epoch := w.Partitions(topic)[0].LeaderEpoch; epoch != 2 {
		t.Errorf("%d leader changes, want 2", epoch)
	}
	free2()
	expectHealed(w)
}
