//go:build integration

package failover

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/checkout"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/crowd"
	"github.com/klamm/klamm/integration/internal/loopdisk"
	"github.com/klamm/klamm/integration/internal/nodelog"
)

// A slow disk takes two thirds of what is written.
const (
	slowDiskRate, slowDiskDirty = 2 << 20, 64 << 20
	bulkBatch, bulkInterval     = 32 << 10, time.Second * bulkBatch / (3 << 20)
)

// diskCluster has three combined nodes, each on a disk of its own.
type diskCluster struct {
	*victimCluster
	disks     map[int32]*loopdisk.Disk
	responses atomic.Int64 // to the bulk writes
}

func startOnDisks(t *testing.T, victimIsController bool) *diskCluster {
	harness.Soak(t)
	harness.NotInProduction(t, "combined nodes with one disk")
	t.Parallel()
	c := harness.ConfiguredCluster(t, harness.Klamm, 3, minISR)
	w := &diskCluster{disks: map[int32]*loopdisk.Disk{}}
	for i, n := range c.Nodes {
		w.disks[int32(i+1)] = clustertest.MountDisk(t, n, loopdisk.Ext4, t.TempDir())
		n.Format()
	}
	c.Restart()
	w.victimCluster = prepare(t, c, victimIsController)
	return w
}

// slowDown throttles some disks, and writes to all of them through a healthy leader until repair is called.
func (w *diskCluster) slowDown(ids ...int32) (repair func()) {
	t := w.T
	nodelog.Fault(t)
	w.CreateOn("bulk", []int32{w.others[0], w.others[1], w.id})
	w.AwaitISR("bulk", 1, 2, 3)
	for _, id := range ids {
		err := w.disks[id].Throttle(slowDiskRate, slowDiskDirty)
		if errors.Is(err, loopdisk.ErrUnavailable) {
			check.SkipUnavailable(t, "%v", err)
		}
		check.NoError(t, err)
	}
	bulk := crowd.Producers{
		Address: w.Node(w.others[0]).Address, Topic: "bulk", Partitions: []int32{0},
		Connections: 1, InFlight: 1, BatchBytes: bulkBatch, Interval: bulkInterval, Timeout: time.Minute,
	}
	ctx, stop := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	writer.Go(func() { bulk.Run(ctx, &w.responses) })
	repair = sync.OnceFunc(func() {
		stop()
		writer.Wait()
		for _, id := range ids {
			check.NoError(t, w.disks[id].Throttle(0, 0))
		}
	})
	t.Cleanup(repair) // A throttled node takes long to end.
	return repair
}

func TestRunbookFindsTheBrokerWithASlowDisk(t *testing.T) {
	w := startOnDisks(t, true)
	w.Patience = 3 * time.Minute
	blocks := check.Blocks(check.Section(t, checkout.Path(t, "docs/operate/runbook.md"), "The cluster is slow"), "sh")
	check.Equal(t, "blocks of commands", len(blocks), 2)
	run := func(block string) (string, error) {
		env := []string{"KLAMM=" + harness.Binary(t), "KLAMM_BOOTSTRAP_SERVER=" + clustertest.Servers(w.World)}
		stdout, stderr, err := check.Script(t, t.TempDir(), env, `klamm() { "$KLAMM" "$@"; }`+"\n"+block)
		return stdout + stderr, err
	}

	repair := w.slowDown(w.id)
	w.awaitInHealth("broker %d is evicted", w.id)
	w.awaitReplaced("t", time.Now(), "")
	w.Produce("t", "during")
	found, _ := run(blocks[0]) // A problem fails it.
	t.Log(found)
	check.Contains(t, found, "to its disk", "runbook.md#the-cluster-is-slow")

	repair()
	healthy, err := run(blocks[1])
	if err != nil {
		t.Fatalf("%v: %s", err, healthy)
	}
	w.mustRecover("during")
}

func TestClusterRunsAtTheSpeedOfItsSlowDisks(t *testing.T) {
	w := startOnDisks(t, false)
	w.Patience = 5 * time.Minute
	began := time.Now()
	repair := w.slowDown(1, 2, 3)
	w.awaitInHealth("disk")
	// This is four times what the page cache takes.
	w.Await("the bulk writes", func() bool { return w.responses.Load()*bulkBatch >= 4*slowDiskDirty })
	t.Logf("%.1f MiB/s", float64(w.responses.Load()*bulkBatch)/(1<<20)/time.Since(began).Seconds())
	w.Produce("t", "during")
	repair()
	for i, n := range w.Nodes {
		if n.Exited() {
			t.Errorf("node %d has exited:\n%s", i+1, check.Clip(n.Log()))
		}
		t.Logf("node %d has evicted %d times", i+1, strings.Count(n.Log(), "evicted a broker"))
	}
	w.mustRecover("during")
}

// stallAllDisks lets a write hang on each broker, and returns after a time. They hang until they are released.
func (w *victimCluster) stallAllDisks(length time.Duration) (began time.Time, release map[int32]func()) {
	topics := map[int32]string{w.id: "t"}
	for _, id := range w.others {
		topics[id] = fmt.Sprint("led-by-", id)
		w.CreateOn(topics[id], []int32{id})
		w.Produce(topics[id], "before")
	}
	release = make(map[int32]func())
	for id, topic := range topics {
		release[id] = w.HangWrites(w.Node(id), w.Node(id).Segments(topic, 0)...)
	}
	began = time.Now()
	for _, topic := range topics {
		w.Client.Produce(w.Within(), &kgo.Record{Topic: topic, Value: []byte("during")}, nil)
	}
	time.Sleep(length)
	return began, release
}

func TestDeadDiskIsReplacedAfterAStallOfAllDisks(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	w := prepare(t, harness.StartCluster(t, 3, minISR), false)
	began, release := w.stallAllDisks(3500 * time.Millisecond)
	for _, id := range w.others {
		release[id]()
	}
	w.awaitReplaced("t", began, "a write to its disk has hung")
	release[w.id]()
	w.mustRecover("during")
}

// One broker is of the last release that tells its peers only whether its disk is slow.
func TestStallOfAllDisksEvictsNobodyDuringAnUpgrade(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	c := harness.ConfiguredCluster(t, harness.Klamm, 3, minISR)
	c.Node(3).Use(harness.Release(t, "43c65d61"))
	for _, n := range c.Nodes {
		n.Format()
	}
	c.Restart()
	w := prepare(t, c, false)
	_, release := w.stallAllDisks(15 * time.Second)
	for _, end := range release {
		end()
	}
	w.mustRecover("during")
	for i, n := range w.Nodes {
		if log := n.Log(); strings.Contains(log, "handing over the partitions") || strings.Contains(log, "evicted a broker") {
			t.Errorf("node %d has acted on the stall:\n%s", i+1, check.Clip(log))
		}
	}
}
