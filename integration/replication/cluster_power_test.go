//go:build integration

package replication

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

// TestPowerCut cuts the power of one node, and then of all. The nodes run a build of klamm whose
// files lose their unsynced data with the process. Acknowledged records may be lost only if all
// nodes lose power and nothing was synced.
func TestPowerCut(t *testing.T) {
	harness.Soak(t) // it builds a second binary
	t.Parallel()
	binary := harness.Build(t, "powercut")
	for _, mode := range []struct {
		name, setting string
		survives      bool
	}{
		{"page cache", "log.flush.interval.messages=9223372036854775807", false},
		{"flush", "log.flush.interval.messages=1", true},
	} {
		t.Run(mode.name, func(t *testing.T) {
			c := harness.ConfiguredCluster(t, harness.Klamm, 3, "min.insync.replicas=2", "auto.create.topics.enable=false", mode.setting)
			for _, n := range c.Nodes {
				n.Use(binary)
				n.Format()
			}
			c.Restart()
			w := harness.NewWorld(t, c)
			w.Create("t", 1)
			w.AwaitISR("t", 1, 2, 3)
			values := clustertest.Numbered("before", 50)
			w.Produce("t", values...)

			victim := w.Node(w.Leader("t"))
			victim.Kill()
			more := clustertest.Numbered("without one", 50)
			w.Produce("t", more...)
			values = append(values, more...)
			victim.Restart()
			w.AwaitISR("t", 1, 2, 3)
			// A replica that has noticed its loss syncs its log when it is complete again.
			w.Await("the replica to count as complete", func() bool {
				_, err := os.Stat(filepath.Join(victim.LogDirs()[0], "t-0", "klamm.incomplete"))
				return os.IsNotExist(err)
			})
			w.Produce("t", "last")
			values = append(values, "last")
			w.MustHave("t", values)

			for _, n := range c.Nodes {
				n.Signal(syscall.SIGKILL)
			}
			clustertest.Kill(c.Nodes...)
			c.Restart()
			w.AwaitISR("t", 1, 2, 3)
			if mode.survives {
				w.MustHave("t", values)
			} else if end := w.Count("t"); end >= int64(len(values)) {
				t.Errorf("nothing was synced, and the log still ends at %d: the power was not cut", end)
			}
			w.Produce("t", "after")
		})
	}
}
