//go:build integration

package distance

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/strace"
)

// The procedures run on two topics. In "narrow", the leader is alone in the ISR while a follower
// catches up, so nothing slows its high watermark. "wide" has three replicas and a minimum ISR of two.

// startWithLoad starts a cluster in which "narrow" has the given replicas, and "wide" those on 1, 2 and 4.
func startWithLoad(t *testing.T, hosts harness.Hosts, narrow ...int32) *world {
	t.Helper()
	w := start(t, hosts)
	w.create("narrow", 1, narrow...)
	w.create("wide", 2, 1, 2, 4)
	w.writeSteadily("narrow")
	w.writeSteadily("wide", kgo.ProducerLinger(10*time.Millisecond))
	return w
}

// awaitReplaced waits until a topic has a number of replicas, all in sync and none on a broker.
func (w *world) awaitReplaced(topic string, count int, broker int32) {
	w.T.Helper()
	w.Await(fmt.Sprintf("%d replicas of %s in sync without broker %d", count, topic, broker), func() bool {
		p := w.partition(topic)
		return len(p.Replicas) == count && len(p.ISR) == count && !slices.Contains(p.Replicas, broker)
	})
}

func TestRollingRestartCompletes(t *testing.T) {
	atEachDistance(t, func(t *testing.T, hosts harness.Hosts) {
		w := startWithLoad(t, hosts, 1, 4)
		for _, id := range []int32{101, 102, 103, 1, 2, 3, 4} {
			w.AwaitCanStop(id)
			w.Node(id).Stop()
			w.Node(id).Restart()
			w.AwaitISR("narrow", 1, 4)
			w.AwaitISR("wide", 1, 2, 4)
		}
		w.mustHaveAllRecords()
	})
}

func TestThrottledReassignmentCompletes(t *testing.T) {
	atEachDistance(t, func(t *testing.T, hosts harness.Hosts) {
		w := startWithLoad(t, hosts, 4)
		// The producer writes at most 40 kB/s. This backlog makes the follower wait for the throttle.
		w.loads[0].AwaitMore(2500)
		w.run("partition move narrow/0 --to 3 --throttle 80KB --yes")
		w.run("partition move wide/0 --to 1,2,3 --throttle 80KB --yes")
		w.awaitReplaced("narrow", 1, 4)
		w.awaitReplaced("wide", 3, 4)
		w.mustHaveAllRecords()
	})
}

func TestDecommissionCompletes(t *testing.T) {
	atEachDistance(t, func(t *testing.T, hosts harness.Hosts) {
		w := startWithLoad(t, hosts, 4)
		w.run("broker decommission 4 --yes")
		w.Node(4).Stop()
		w.awaitReplaced("narrow", 1, 4)
		w.awaitReplaced("wide", 3, 4)
		w.mustHaveAllRecords()
	})
}

func TestBalancerRepairCompletes(t *testing.T) {
	atEachDistance(t, func(t *testing.T, hosts harness.Hosts) {
		w := startWithLoad(t, hosts, 4, 1)
		clustertest.Configure(w.World, kmsg.ConfigResourceTypeBroker, "",
			config.BalancerModeKey+"=repair", config.BalancerIntervalKey+"=1000", config.BalancerReplaceAfterKey+"=2000")
		w.Node(4).Kill()
		w.awaitReplaced("narrow", 2, 4)
		w.awaitReplaced("wide", 3, 4)
		w.mustHaveAllRecords()
	})
}

// A new replica syncs its log before it joins. strace holds that sync until the test releases it.
func TestSlowSyncOfANewReplicaDelaysOnlyItsMove(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	// A broker gives up its leaderships within this time if it takes the sync for a hanging disk.
	const hangDetection = 8 * time.Second
	w := newWorld(t, harness.StartLed(t, 3))
	w.create("moved", 1, 1, 2)
	w.create("followed", 2, 1, 3)
	w.create("led", 2, 3, 1)
	w.Produce("moved", "a", "b")
	epoch := w.partition("led").LeaderEpoch
	trace, release := strace.Inject(t, harness.Need(t, "strace", "apt-get install strace"), w.Node(3).PID(), strace.Fault{
		Calls:  "fsync,fdatasync",
		Effect: "delay_enter=1000s",
		Paths:  []string{w.Node(3).Data("moved-0", "00000000000000000000.log")},
	})
	w.Await("strace to attach", func() bool { return strace.IsAttached(t, w.Node(3).PID()) })

	w.Move("moved", []int32{1, 3})
	w.Await("the sync of the new replica", func() bool { return strings.Contains(trace(), "sync(") })
	for began := time.Now(); time.Since(began) < hangDetection; time.Sleep(w.Pause) {
		w.Produce("followed", "c")
		w.Produce("led", "d")
	}
	check.Equal(t, "the leader epoch of broker 3's partition", w.partition("led").LeaderEpoch, epoch)
	check.Equal(t, "the replicas before the sync ends", len(w.partition("moved").Replicas), 3)
	w.Produce("moved", "e")

	release()
	w.awaitReplaced("moved", 2, 2)
	w.MustHave("moved", []string{"a", "b", "e"})
}
