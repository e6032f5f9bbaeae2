//go:build integration

package upgrade

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/protocol"
)

// Three nodes of each release are upgraded one at a time, under load. In each mixed
// state the active controller is killed, so that elections cross versions too.
func TestReleaseRollingUpgrade(t *testing.T) {
	t.Parallel()
	for _, release := range harness.Releases(t) {
		for _, quorum := range []string{"static", "dynamic"} {
			t.Run(release+"/"+quorum, func(t *testing.T) {
				t.Parallel()
				upgradeUnderLoad(t, release, quorum == "dynamic")
			})
		}
	}
}

func upgradeUnderLoad(t *testing.T, release string, dynamic bool) {
	w := startRelease(t, release, dynamic)
	w.Create("load", 6)
	w.AwaitISR("load", 1, 2, 3)
	load := clustertest.StartLoad(w, "load", clustertest.LoadConfig{Sync: true, Options: []kgo.Opt{kgo.RecordPartitioner(kgo.RoundRobinPartitioner())}})
	for id := int32(1); id <= 3; id++ {
		w.Create(fmt.Sprint("before-", id), 30) // enough metadata for a snapshot
		w.Commit(fmt.Sprint("group-", id), "load", int64(id))
		w.AwaitCanStop(id)
		n := w.Node(id)
		n.Stop()
		n.Use(harness.Binary(t))
		n.Restart()
		w.AwaitISR("load", 1, 2, 3)

		active := w.Controller()
		w.AwaitCanStop(active)
		w.Node(active).Kill()
		w.AwaitISR("load", w.Others(active)...)
		w.Node(active).Restart()
		w.AwaitISR("load", 1, 2, 3)
	}
	if len(load.Stop()) == 0 {
		t.Error("no record was acknowledged")
	}
	load.MustHaveEachOnce()
	for id := int64(1); id <= 3; id++ {
		w.AwaitISR(fmt.Sprint("before-", id), 1, 2, 3)
		if got := w.Committed(fmt.Sprint("group-", id)); got != id {
			t.Errorf("group-%d has offset %d", id, got)
		}
	}
	w.SameMetadata(w.Nodes...)
	w.SameLogs("load")
}

func startRelease(t *testing.T, release string, dynamic bool, settings ...string) *harness.World {
	t.Helper()
	c := harness.ConfiguredCluster(t, harness.Klamm, 3,
		append([]string{"min.insync.replicas=2", "offsets.topic.num.partitions=3", "metadata.log.max.record.bytes.between.snapshots=2000"}, settings...)...)
	var servers, voters []string
	for i, n := range c.Nodes {
		servers = append(servers, n.Controller)
		voters = append(voters, fmt.Sprintf("%d@%s:%s", i+1, n.Controller, protocol.UUID{0: 1, 1: byte(i)}))
	}
	for _, n := range c.Nodes {
		n.Use(harness.Release(t, release))
		if !dynamic {
			n.Format()
			continue
		}
		n.Configure("controller.quorum.voters=", "controller.quorum.bootstrap.servers="+strings.Join(servers, ","))
		n.Format("--initial-controllers", strings.Join(voters, ","))
	}
	c.Restart()
	return harness.NewWorld(t, c, kgo.MetadataMinAge(100*time.Millisecond))
}
