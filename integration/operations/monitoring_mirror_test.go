//go:build integration

package operations

import (
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/mirrortest"
)

func TestMirrorAlertsFireForAMissingTopicAndNotForADeletedOne(t *testing.T) {
	t.Parallel()
	source := mirrortest.StartSource(t, mirrortest.SourceConfig{})
	m := mirrortest.New(source)
	c := harness.StartCluster(t, 1, m.Settings(1, "klamm.policy.max.partitions=1")...)
	clustertest.Kill(c.All()...)
	w := newMonitored(t, c)
	w.Restart()
	m.Target = w.World
	source.CreateOn("orders", []int32{1})
	source.CreateOn("scratch", []int32{1})
	m.Create(".*", ".*")
	p := w.startPrometheus()

	// KlammMirrorLagging needs five minutes of lag, so the test follows its series.
	const lagOfDeleted = `klamm_mirror_lag_seconds{topic="scratch"}`
	w.Await("the lag of scratch", func() bool { return p.HasData(lagOfDeleted) })
	harness.MustRun(t, "topic", "delete", "scratch", "--yes", "-b", source.Nodes[0].Address)
	w.Await("no lag of scratch, and no alert", func() bool {
		return !p.HasData(lagOfDeleted) && p.HasData(`klamm_mirror_lag_seconds{topic="orders"}`) && p.Firing()["KlammMirrorNeedsAttention"] == ""
	})

	source.CreateOn("payments", []int32{1}, []int32{1})
	p.AwaitAlert("KlammMirrorNeedsAttention", "mirror_failing")
	m.AwaitOutput("cluster health", "create the topic payments")
}
