//go:build integration

package power

import (
	"os"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/linux"
	"github.com/klamm/klamm/integration/internal/loopdisk"
	"github.com/klamm/klamm/integration/internal/txntest"
)

func TestTurningOnFlushModeSyncsEarlierRecords(t *testing.T) {
	onEachFileSystem(t, func(t *testing.T, fs loopdisk.FileSystem) {
		s := startSite(t, fs, 1)
		clustertest.CreateOnAll(s.World, "orders", 1)
		s.writeAroundRest("orders")
		clustertest.Configure(s.World, kmsg.ConfigResourceTypeTopic, "orders", flushMode)
		// No response confirms the sync. The wait must end before the kernel writes the pages back by
		// itself, which it does after 30 s. The records that survive decide the test.
		m := s.machines[0]
		check.Poll(t, 20*time.Second, s.Pause, func() bool { return isWritten(t, m.Segments("orders", 0)[0]) })
		check.NoError(t, m.disk.WriteBack()) // commits the journal, which the sync may not have reached yet
		s.outage()
		txntest.MustHaveCommitted(s.World, "orders", numbers(1, 200)...)
	})
}

// isWritten reports whether the kernel has written all pages of a file. Before Linux 6.5 it returns false.
func isWritten(t *testing.T, path string) bool {
	t.Helper()
	f, err := os.Open(path)
	check.NoError(t, err)
	defer f.Close()
	dirty, writing, err := linux.UnwrittenPages(f)
	return err == nil && dirty == 0 && writing == 0
}

func TestTurningOnFlushModeAfterACutDoesNotHideTheLoss(t *testing.T) {
	onEachFileSystem(t, func(t *testing.T, fs loopdisk.FileSystem) {
		s := startSite(t, fs, 3, withoutCheckpoints, "min.insync.replicas=1")
		s.CreateOn("orders", []int32{3})
		s.AwaitISR("orders", 3)
		s.writeAroundRest("orders")
		cut(s.machines[2])
		s.eventually(func() error {
			return clustertest.TryConfigure(s.World, kmsg.ConfigResourceTypeTopic, "orders", flushMode)
		})
		s.Node(3).Restart()
		s.awaitReplicas()
		s.mustEndAt("orders", 100)
		s.mustReportLoss("orders", 100, 100)
	})
}

func TestFlushedPartitionsServeWhileAMachineStaysOff(t *testing.T) {
	onEachFileSystem(t, func(t *testing.T, fs loopdisk.FileSystem) {
		const partitions = 6
		s := startSite(t, fs, 3)
		clustertest.CreateOnAll(s.World, "orders", partitions, flushMode)
		clustertest.CreateOnAll(s.World, "out", 1, flushMode)
		writeToAll := func(values []string) {
			for p := range int32(partitions) {
				check.NoError(t, s.produce(s.Client, "orders", p, values...))
			}
		}
		writeToAll(numbers(1, 10))
		s.startApplication("out").commit(1, 3)
		s.Commit("readers", "orders", 7)
		s.awaitHealthy()
		cut(s.machines...)
		survivors := harness.Cluster{Nodes: s.Nodes[:2]}
		survivors.Restart()

		for _, topic := range []string{"orders", "out", offsetsTopic, transactionsTopic} {
			s.AwaitISR(topic, 1, 2)
		}
		writeToAll(numbers(11, 20))
		s.startApplication("out").commit(4, 5)
		txntest.MustHaveCommitted(s.World, "orders", slices.Repeat(numbers(1, 20), partitions)...)
		txntest.MustHaveCommitted(s.World, "out", numbers(1, 5)...)
		check.Equal(t, "the group's offset", s.Committed("readers"), 7)
		if losses := s.losses(); len(losses) > 0 {
			t.Errorf("nothing is lost, but the losses are %q", losses)
		}

		s.Node(3).Restart()
		s.awaitReplicas()
		s.awaitHealthy()
	})
}
