//go:build integration

package balancer

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/internal/cluster/balancerstate"
)

func (w world) awaitRest() {
	w.T.Helper()
	w.Await("the balancer to rest", func() bool { return len(w.status().Work) == 0 })
}

// It logs the rate and the bytes.
func TestNewBrokerIsFilledAtTheRate(t *testing.T) {
	harness.Soak(t)
	const partitions, size, rate = 24, 16 << 20, 10_000_000
	w := newWorld(t, harness.StartLed(t, 4, small...))
	w.Node(4).Stop()
	w.CreateOn("orders", slices.Repeat([][]int32{{1, 2, 3}, {2, 3, 1}, {3, 1, 2}}, partitions/3)...)
	w.fill("orders", partitions, size)
	w.enable(balancerstate.Full, config.BalancerIntervalKey+"=500", fmt.Sprint(config.BalancerRateKey, "=", rate))
	w.Node(4).Restart()
	w.Pause = 100 * time.Millisecond
	w.Await("the first move", func() bool { return w.moves() > 0 })
	began := time.Now()
	w.Await("the last move", func() bool { return w.replicasOn(4) == partitions*3/4 })
	w.awaitRepair(-1)
	took := time.Since(began)
	w.awaitRest()
	check.Equal(t, "replicas on the new broker", w.replicasOn(4), partitions*3/4)
	check.Equal(t, "moves", w.moves(), partitions*3/4)
	t.Logf("%.0f moves of %d bytes took %v, which is %.0f%% of the rate", w.moves(), size, took, 100*w.moves()*size/took.Seconds()/rate)
	leaders := make(map[int32]int)
	for _, p := range w.Partitions("orders") {
		leaders[p.Leader]++
	}
	check.Equal(t, "leaders", fmt.Sprint(leaders), "map[1:6 2:6 3:6 4:6]")
	w.run("metadata history", "balancer: broker 4 has 0% of the average replicas")
}

func TestDiskThatFillsIsRelieved(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	const volume = 1 << 30
	w := newWorld(t, harness.StartLed(t, 3, append(small, "log.segment.delete.delay.ms=100", "log.initial.task.delay.ms=100")...))
	for _, id := range []int32{2, 3} {
		w.Node(id).Stop()
		w.Node(id).MountVolume(volume)
		w.Node(id).Restart()
	}
	w.CreateOn("orders", slices.Repeat([][]int32{{1, 2}}, 8)...)
	w.fill("orders", 8, volume/32)
	w.enable(balancerstate.RepairOnly)
	w.Node(2).Fill(volume / 9)
	w.Await("a move", func() bool { return w.moves() > 0 })
	w.awaitRest()
	check.Equal(t, "replicas that have moved to free a fifth", w.replicasOn(3), 3)
	w.run("metadata history", "balancer: broker 2 short of space")
}

func TestRestartsAndALostRackCauseNoMove(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	c := harness.StartLed(t, 6, small...)
	for i, n := range c.Nodes {
		n.Stop()
		n.Configure(fmt.Sprint("broker.rack=rack", i%3))
		n.Restart()
	}
	w := newWorld(t, c)
	w.CreateOn("orders", []int32{1, 2, 3}, []int32{4, 5, 6}, []int32{2, 3, 4}, []int32{5, 6, 1}, []int32{3, 4, 5}, []int32{6, 1, 2})
	load := clustertest.StartLoad(w.World, "orders", clustertest.LoadConfig{Pause: 5 * time.Millisecond})
	w.enable(balancerstate.Full, config.BalancerIntervalKey+"=500", config.BalancerReplaceAfterKey+"=15000")
	for _, n := range c.Nodes[1:] {
		n.Stop()
		n.Restart()
		w.awaitRepair(-1)
	}
	clustertest.Kill(w.Node(2), w.Node(5))
	w.Await("the repair to be blocked", func() bool {
		return slices.ContainsFunc(w.status().Work, func(work admin.BalancerWork) bool {
			return work.State == "blocked" && strings.Contains(work.Why, "a whole rack")
		})
	})
	w.Node(2).Restart()
	w.Node(5).Restart()
	w.awaitRepair(-1)
	w.awaitRest()
	load.MustHaveEachOnce()
	check.Equal(t, "moves", w.moves(), 0)
}

func TestDecommissionRefusesWhileTheBalancerWouldRefillTheBroker(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	c := harness.StartLed(t, 3, small...)
	for _, n := range c.Nodes {
		n.Kill()
		check.NoError(t, os.RemoveAll(n.Data()))
		n.Format("--release-version", "4.0") // which has no cordons
	}
	c.Restart()
	w := newWorld(t, c)
	w.CreateOn("orders", []int32{1, 3})
	w.enable(balancerstate.Full)
	clustertest.Expect(t, "", w.args("broker decommission 3 --yes"), 1, "the balancer would fill it again", "klamm cluster balancer pause")
	check.Equal(t, "replicas on broker 3", w.replicasOn(3), 1)
	w.run("balancer pause --for 1h")
	w.run("broker decommission 3 --yes", "broker 3 is empty", "stop broker 3 before the balancer's pause ends at")
}
