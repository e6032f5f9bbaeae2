//go:build integration

package storage

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/nodelog"
)

const quickCleaner = "log.cleaner.backoff.ms=20"

// cluster has three brokers and the compacted topic "t" on all of them, with a=1 and b=1.
type cluster struct{ *harness.World }

func startCluster(t *testing.T) cluster {
	t.Parallel()
	k := harness.Klamm
	nodes := harness.StartSplit(t, []harness.Kind{k}, []harness.Kind{k, k, k}, quickCleaner, harness.WithMetrics, "min.insync.replicas=1")
	c := cluster{harness.NewWorld(t, nodes, kgo.MetadataMinAge(100*time.Millisecond))}
	c.Patience = time.Minute
	c.CreateOn("t", []int32{1, 2, 3})
	c.SetTopicConfigs("t", harness.EagerCompaction...)
	c.Put("t", "a=1", "b=1")
	c.awaitRecords("a=1 b=1", 1, 2, 3)
	return c
}

func (c cluster) awaitRecords(want string, ids ...int32) {
	c.T.Helper()
	for _, id := range ids {
		c.Await(fmt.Sprintf("broker %d to have %q", id, want), func() bool { return strings.Join(c.Pairs(id, "t"), " ") == want })
	}
}

func (c cluster) verify() {
	c.T.Helper()
	c.AwaitISR("t", 1, 2, 3)
	harness.MustRun(c.T, "replicas", "verify", "t", "--bootstrap-server", c.Node(1).Address)
}

func TestCompactionTombstonesWaitForAReplicaThatIsDown(t *testing.T) {
	nodelog.Expect(t, "the cleaner is off")
	c := startCluster(t)
	c.Node(3).Stop()
	c.Put("t", "a")
	c.Put("t", "b=2")
	for _, id := range []int32{1, 2} {
		c.Await("the metric to name broker 3", func() bool { return c.Node(id).RemovalHeldBy("t", 3, "unavailable") })
	}
	c.awaitRecords("a b=2", 1, 2)

	// Having the tombstone is not enough while the replica also has the value.
	c.Node(3).Configure("log.cleaner.enable=false")
	c.Node(3).Restart()
	c.awaitRecords("a=1 b=1 a b=2", 3)
	c.Await("the metric to change its reason", func() bool { return c.Node(1).RemovalHeldBy("t", 3, "not_compacted") })
	c.verify()

	// From here on only the requests of the others make it clean.
	c.SetTopicConfigs("t", "max.compaction.lag.ms=86400000", "min.cleanable.dirty.ratio=1")
	c.Node(3).Stop()
	c.Node(3).Configure("log.cleaner.enable=true")
	c.Node(3).Restart()
	c.awaitRecords("b=2", 1, 2, 3)
	c.verify()
}

func TestCompactionReplicaThatWasRemovedAndAddedWhileDownStartsOver(t *testing.T) {
	c := startCluster(t)
	c.Node(3).Stop()
	c.Move("t", []int32{1, 2})
	c.Put("t", "a")
	c.Put("t", "b=2")
	c.awaitRecords("b=2", 1, 2)
	c.Move("t", []int32{1, 2, 3})
	c.Node(3).Restart()
	c.awaitRecords("b=2", 3)
	c.verify()
}

// The broker learns of both reassignments in one delta.
func TestCompactionReplicaThatWasRemovedAndAddedWhileFrozenStartsOver(t *testing.T) {
	c := startCluster(t)
	c.Node(3).Signal(syscall.SIGSTOP)
	// A client that knows the frozen broker may send it the reassignments.
	for _, id := range []int32{1, 2} {
		c.Await("broker 3 to be fenced", func() bool {
			return len(harness.AskAt[*kmsg.MetadataResponse](c.World, id, harness.MetadataRequest("t")).Brokers) == 2
		})
	}
	c.Client = c.NewClient(kgo.SeedBrokers(c.Node(1).Address))
	c.Move("t", []int32{1, 2})
	c.Put("t", "a")
	c.Put("t", "b=2")
	c.awaitRecords("b=2", 1, 2)
	c.Move("t", []int32{1, 2, 3})
	c.Node(3).Signal(syscall.SIGCONT)
	c.AwaitISR("t", 1, 2, 3)
	c.awaitRecords("b=2", 3)
	c.verify()
}

func TestCompactionUncleanElectionRestoresTheValuesThatWereCompactedAway(t *testing.T) {
	c := startCluster(t)
	c.SetTopicConfigs("t", "unclean.leader.election.enable=true")
	c.Node(3).Stop()
	c.Put("t", "a=lost")
	c.awaitRecords("b=1 a=lost", 1, 2)
	c.Node(2).Stop()
	c.Node(1).Stop()
	c.Node(3).Restart()
	c.AwaitISR("t", 3)
	c.Node(1).Restart()
	c.Node(2).Restart()
	c.awaitRecords("a=1 b=1", 1, 2, 3)
	c.Logged(c.Node(3), `"from":2,"to":3`)
	c.verify()
}

func TestCompactionReplicaWithoutCompactionReportsCountsWhileInSync(t *testing.T) {
	others := map[string]func(*harness.Node){}
	if !harness.InProduction(t) {
		others["previous release"] = func(n *harness.Node) { n.Use(harness.Released(t)) }
	}
	if harness.Soaking() {
		others["Kafka"] = func(n *harness.Node) { n.Become(harness.Kafka); n.Wipe() }
	}
	for name, become := range others {
		t.Run(name, func(t *testing.T) {
			c := startCluster(t)
			c.Node(3).Stop()
			c.Put("t", "a")
			c.Put("t", "b=2")
			c.awaitRecords("a b=2", 1)
			become(c.Node(3))
			c.Node(3).Restart()
			c.awaitRecords("b=2", 1, 2)
			c.verify()
		})
	}
}
