//go:build integration

package upgrade

import (
	"fmt"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/mirrortest"
)

func TestReleaseMirrorContinuesThroughARollingUpgrade(t *testing.T) {
	t.Parallel()
	const release, status, connect = "bfd54c24", "mirror status old", "__connect-offsets"
	m := mirrortest.New(mirrortest.StartSource(t, mirrortest.SourceConfig{}))
	m.Target = startRelease(t, release, false, m.Settings(3)...)
	source, target := m.Source.World, m.Target
	clustertest.CreateTopic(source, "orders", 3)
	clustertest.CreateTopic(source, connect, 1)
	mirrortest.Write(source, connect, 0, "state")
	mirrortest.Write(source, "orders", 0, "a", "b", "c")
	source.Commit("billing", "orders", 1)
	m.RunWith(harness.Release(t, release), "mirror create old --topics .* --groups .* $S --yes")
	m.AwaitOffset("billing", "orders", 1)
	target.AwaitISR("orders", 1, 2, 3)
	target.Commit("billing", "orders", 3)

	// The groups are in different partitions of __consumer_offsets.
	following := []string{"shipping-0", "shipping-1"}
	mustCopy := func(offset int64) {
		t.Helper()
		for partition := range int32(3) {
			mirrortest.Write(source, "orders", partition, fmt.Sprint("stage-", offset))
		}
		m.MustBeEqual("orders")
		for _, group := range following {
			source.Commit(group, "orders", offset)
			m.AwaitOffset(group, "orders", offset)
		}
		check.Equal(t, "the offset of the group that has moved", target.Committed("billing"), 3)
		check.Equal(t, "the partitions of "+connect, len(target.Partitions(connect)), 0)
	}
	mustCopy(1)
	for id := int32(1); id <= 3; id++ {
		target.AwaitCanStop(id)
		n := target.Node(id)
		n.Stop()
		n.Use(harness.Binary(t))
		n.Restart()
		target.Client = target.NewClient() // without the closed connections
		for _, topic := range []string{"orders", "__consumer_offsets"} {
			target.AwaitISR(topic, 1, 2, 3)
			electPreferred(target, topic) // both releases lead partitions
		}
		mustCopy(int64(id) + 1)
	}

	// The release did not record the source's offset at the time of a move, so the move may have been a trial.
	m.AwaitExit(1, status, "billing", "conflict")
	m.Run(0, "mirror resolve old billing --keep here --yes")
	m.AwaitExit(0, status)
	m.AwaitOutput("mirror compare old $S", connect)
	mustCopy(5)

	m.Run(0, "mirror alter old --topics .* $S --yes")
	m.MustBeEqual(connect)
	m.Promote()
	check.Equal(t, "the offset of billing", target.Committed("billing"), 3)
	check.Equal(t, "the offset of "+following[0], target.Committed(following[0]), 5)
	mirrortest.Write(target, "orders", 0, "new")
}
