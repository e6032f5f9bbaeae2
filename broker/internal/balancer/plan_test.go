package balancer

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"
	"pgregory.net/rapid"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/cluster/balance"
	"github.com/klamm/klamm/internal/cluster/balancerstate"
	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// grown has three even brokers that have run for an hour, and a fourth that has just joined.
func grown(t *testing.T, mode balancerstate.Mode) *world {
	w := newWorld(t, mode, "", "", "")
	w.create("orders", gib, spread(12, 3)...)
	w.run(time.Hour)
	w.wantNoMove()
	w.join(4, "")
	return w
}

func TestNewBrokerIsFilledAndLeads(t *testing.T) {
	w := grown(t, balancerstate.Full)
	w.run(5 * interval)
	leaders := make(map[protocol.NodeID]int)
	for _, p := range w.partitions() {
		leaders[p.Leader]++
	}
	if w.count(4) != 9 || leaders[4] != 3 || w.copied != 9*gib || w.causes[0] != "balancer: broker 4 has 0% of the average replicas" {
		t.Errorf("broker 4 has %d replicas after %d GiB, the leaders are %v, and the causes %q", w.count(4), w.copied/gib, leaders, w.causes)
	}
	w.wantStatus()
}

func TestOnlyTheModeFullEvensOut(t *testing.T) {
	w := grown(t, balancerstate.Off)
	w.wantStatus("evenness planned")
	w.set(config.BalancerModeKey, "repair")
	w.run(2 * time.Hour)
	w.wantStatus()
	w.wantNoMove()
}

func TestRollingRestartCausesNoMove(t *testing.T) {
	w := grown(t, balancerstate.Full)
	for id := range protocol.NodeID(3) {
		w.fence(id + 1)
		w.run(2 * time.Minute)
		w.join(id+1, "")
		w.run(9 * time.Minute)
	}
	w.wantStatus("evenness waiting", "broker 3 has run for less than 10m")
	w.wantNoMove()
	w.run(2 * time.Minute)
	if w.copied == 0 {
		t.Error("the new broker is not filled after the restart")
	}
}

func TestOperatorsReassignmentDelaysEvenness(t *testing.T) {
	w := grown(t, balancerstate.Full)
	w.reassign("orders", 0, 1, 2, 4)
	w.run(time.Hour - interval)
	w.wantStatus("an operator has reassigned partitions within the last 1h")
	w.wantNoMove()
}

func TestOperatorsHourOutlastsThePlannersRestart(t *testing.T) {
	w := grown(t, balancerstate.Full)
	w.reassign("orders", 0, 1, 2, 4)
	w.run(interval)
	w.othersSawOperator = w.service.history.reassigned
	w.service = New(Config{Controller: w}, zerolog.Nop())
	w.apply()
	w.run(time.Hour - 2*interval)
	w.wantNoMove()
	w.run(2 * interval)
	if w.copied == 0 {
		t.Error("the new broker is not filled after the hour")
	}
}

func TestRunningPlanKeepsAnOperatorsNewOrder(t *testing.T) {
	w := grown(t, balancerstate.Full)
	w.run(interval)
	want := make(map[int32][]protocol.NodeID)
	for _, it := range w.service.planner.plan.items {
		order := on(it.was[2], it.was[1], it.was[0])
		if p := w.partition("orders", it.partition); !clusterstate.IsReassigning(p.Partition) && !slices.Equal(order, it.want) {
			w.reassign("orders", p.ID, protocol.Int32s(order)...)
			want[p.ID] = order
		}
	}
	if len(want) == 0 {
		t.Fatal("the first wave has started the whole plan")
	}
	w.run(30 * time.Minute)
	for index, order := range want {
		if got := w.partition("orders", index).Replicas; !slices.Equal(got, order) {
			t.Errorf("orders-%d has the replicas %v, want the operator's %v", index, got, order)
		}
	}
}

func TestBrokerThatCannotBeRelievedDoesNotEndAnotherPlan(t *testing.T) {
	w := grown(t, balancerstate.Full)
	w.join(5, "")
	w.create("single", 9*gib, on(5))
	w.capacity[5] = 10 * gib
	w.run(11*time.Minute + 5*interval)
	if w.count(4) != 9 {
		t.Errorf("broker 4 has %d replicas after %q, want 9", w.count(4), w.causes)
	}
}

func TestPauseOfAThrottleIsNoStallAtAShortInterval(t *testing.T) {
	w := grown(t, balancerstate.Full)
	w.set(config.BalancerIntervalKey, "100")
	for range 12 {
		w.pass(false)
		w.now = w.now.Add(time.Second)
	}
	if w.count(4) == 0 || strings.Contains(w.status(), "blocked") {
		t.Errorf("broker 4 has %d replicas after %q, and the status is %q", w.count(4), w.causes, w.status())
	}
}

func TestCancelledEvennessDoesNotDelayARepair(t *testing.T) {
	w := grown(t, balancerstate.Full)
	w.run(interval)
	p := w.partitions()[slices.IndexFunc(w.partitions(), func(p partition) bool { return len(p.AddingReplicas) > 0 })]
	w.reassign("orders", p.ID)
	w.fence(3)
	w.run(delay + 10*interval)
	w.wantReplicas("orders", p.ID, 1, 2, 4)
}

func TestBrokerWithoutRoomIsNoCauseOfMoves(t *testing.T) {
	w := newWorld(t, balancerstate.Full, "", "", "", "")
	w.create("orders", gib, slices.Concat(slices.Repeat([][]protocol.NodeID{on(1, 2), on(2, 3), on(3, 1)}, 6), [][]protocol.NodeID{on(1, 2), on(2, 1)}, [][]protocol.NodeID{on(4)})...)
	w.capacity[4] = 1200 << 20
	w.run(time.Hour)
	w.wantNoMove()
	if notes := w.pass(true).report.Notes; len(notes) != 1 || !strings.HasPrefix(notes[0], "Broker 4 has few replicas, but gets no more") {
		t.Errorf("the notes are %q", notes)
	}
}

// The old brokers have a seventh of their space free, which is too much for a relief and too little for a target.
func TestNewBrokerIsFilledFromBrokersWithoutRoom(t *testing.T) {
	w := grown(t, balancerstate.Full)
	for id := range protocol.NodeID(3) {
		w.capacity[id+1] = 14 * gib
	}
	w.run(3 * time.Hour)
	if w.count(4) != 9 || w.copied != 9*gib {
		t.Errorf("broker 4 has %d replicas after %d GiB, want 9 of each; the causes are %q", w.count(4), w.copied/gib, w.causes)
	}
}

func TestBrokerThatDoesNotRespondBlocksAllButRepairs(t *testing.T) {
	w := grown(t, balancerstate.Full)
	w.silent[2] = true
	w.run(time.Hour)
	w.wantStatus("evenness blocked", "broker 2 does not report its disks")
	w.wantNoMove()
}

func TestSuspectAndSingleReplicasStay(t *testing.T) {
	w := newWorld(t, balancerstate.Full, "", "", "")
	w.set(config.BalancerExcludeKey, "managed")
	w.create("single", gib, on(1), on(1), on(1))
	for _, topic := range []string{"managed", "damaged", "lost"} {
		w.create(topic, gib, on(1, 2))
	}
	w.damaged[protocol.TopicPartition{Topic: "damaged"}], w.lost[protocol.TopicPartition{Topic: "lost"}] = true, true
	w.run(2 * time.Hour)
	w.wantNoMove()
}

func TestRacksAreRestored(t *testing.T) {
	w := newWorld(t, balancerstate.Full, "a", "a", "b", "b")
	w.create("orders", gib, on(1, 2), on(3, 4), on(1, 3), on(2, 4))
	w.run(15 * time.Minute)
	for _, p := range w.partitions() {
		if (p.Replicas[0] > 2) == (p.Replicas[1] > 2) {
			t.Errorf("%s is on %v after %q", p.name(), p.Replicas, w.causes)
		}
	}
}

func TestMoveWaitsForTheReplicasThatStayAndThenRepairsThem(t *testing.T) {
	w := grown(t, balancerstate.Full)
	w.run(interval)
	i := slices.IndexFunc(w.partitions(), func(p partition) bool { return len(p.AddingReplicas) > 0 })
	p := w.partitions()[i]
	failed := clusterstate.Without(p.Replicas, 4, p.RemovingReplicas[0])[0]
	w.fence(failed)
	w.run(delay - interval)
	w.wantReplicas("orders", p.ID, 1, 2, 3, 4)
	w.wantStatus("keeps the old one until the others are in sync")
	w.run(2 * interval)
	w.wantReplicas("orders", p.ID, clusterstate.Without(on(1, 2, 3, 4), failed)...)
}

func TestMoveWithoutProgressIsCancelledAndNotRepeated(t *testing.T) {
	w := grown(t, balancerstate.Full)
	w.frozen = true
	w.run(50 * time.Minute)
	w.wantStatus("evenness blocked", config.BalancerRateKey)
	if w.count(4) != 0 || w.copied > 5*gib {
		t.Errorf("broker 4 has %d replicas after %q", w.count(4), w.causes)
	}
}

func TestHigherRateEndsTheWaitAfterAStall(t *testing.T) {
	w := grown(t, balancerstate.Full)
	w.frozen = true
	w.run(25 * time.Minute)
	w.wantStatus("evenness blocked")
	w.frozen = false
	w.set(config.BalancerRateKey, "100000000")
	w.run(5 * interval)
	w.wantStatus()
	if w.count(4) != 9 {
		t.Errorf("broker 4 has %d replicas after %q", w.count(4), w.causes)
	}
}

func TestMoveIsNotStalledWhileOthersUseTheRate(t *testing.T) {
	w := grown(t, balancerstate.Full)
	w.frozen = true
	w.run(interval)
	moves := balancerstate.Entries(w.img)
	for _, advancing := range moves[1:] {
		for range 25 {
			w.sizes[advancing.TopicPartition] -= 1 << 20
			w.sizes[moves[0].TopicPartition] += 1 << 20
			w.run(interval)
		}
		w.catchUp(w.partition("orders", advancing.Partition), 4)
	}
	if i := slices.IndexFunc(w.causes, func(cause string) bool { return strings.Contains(cause, "cancelled") }); i >= 0 || len(moves) < 2 {
		t.Errorf("%d moves have led to %q", len(moves), w.causes)
	}
}

// The only broker of a rack has a replica of every partition, and so is always far above the average.
func TestUnequalRacksAreNoCauseOfMoves(t *testing.T) {
	w := newWorld(t, balancerstate.Full, "a", "b", "c", "a", "b")
	w.create("orders", gib, slices.Repeat([][]protocol.NodeID{on(3, 1, 2), on(3, 4, 5)}, 10)...)
	w.sizes[protocol.TopicPartition{Topic: "orders"}] = 3 * gib
	w.run(2 * time.Hour)
	w.wantNoMove()
	w.join(6, "c")
	w.run(time.Hour)
	if w.count(6) != 10 || w.causes[0] != "balancer: broker 3 has 200% of the average replicas" {
		t.Errorf("broker 6 has %d replicas after %q", w.count(6), w.causes)
	}
}

func TestStatusNamesACordonedBrokerThatStaysEmpty(t *testing.T) {
	w := grown(t, balancerstate.Full)
	dirs := []protocol.UUID{{4, 4}}
	w.apply(&record.RegisterBroker{BrokerID: 4, BrokerEpoch: 100, LogDirs: dirs, CordonedLogDirs: dirs})
	w.run(time.Hour)
	w.wantNoMove()
	if notes := w.pass(true).report.Notes; len(notes) != 1 || !strings.Contains(notes[0], "klamm config unset brokers/4 cordoned.log.dirs") {
		t.Errorf("the notes are %q", notes)
	}
}

func TestReliefFreesAFifth(t *testing.T) {
	w := newWorld(t, balancerstate.RepairOnly, "", "", "")
	w.create("orders", 5*gib, slices.Repeat([][]protocol.NodeID{on(1, 2)}, 18)...)
	w.capacity[1] = 104 * gib
	w.run(time.Hour)
	w.wantNoMove()
	w.capacity[1], w.capacity[3] = 100*gib, 6*gib
	w.run(time.Hour)
	w.wantStatus("relief blocked 18: orders-0 cannot leave broker 1, which is short of space")
	w.wantNoMove()
	w.capacity[3] = 100 * gib
	w.run(time.Hour)
	if w.used(1) != 80*gib || w.causes[0] != "balancer: broker 1 short of space" {
		t.Errorf("broker 1 holds %d GiB after %q", w.used(1)/gib, w.causes)
	}
	w.wantStatus()
}

// With steady sizes, nothing moves after an hour. Sizes that vary by up to 2 % can take a broker across a threshold
// later, but the one plan that follows must settle it. A move that is no repair must also leave its target a fifth.
func TestBalancerComesToRest(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		racks := rapid.SliceOfN(rapid.SampledFrom([]string{"a", "b", "c"}), 3, 6).Draw(t, "racks")
		w := newWorld(t, balancerstate.Full, racks...)
		w.set(config.BalancerIntervalKey, "3000") // so a plan is due after six minutes
		random := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))
		w.noise = func(size int64) int64 { return random.Int64N(size/50 + 1) }
		topics := rapid.IntRange(1, 15).Draw(t, "topics")
		if rapid.Bool().Draw(t, "steady sizes") {
			w.noise = nil
		}
		for i := range topics {
			var replicas []protocol.NodeID
			for _, at := range random.Perm(len(racks))[:1+random.IntN(3)] {
				replicas = append(replicas, protocol.NodeID(at+1))
			}
			w.create(fmt.Sprint("topic", i), gib<<random.IntN(5)/4, replicas)
		}
		before := make(map[protocol.NodeID]int64)
		for id := range protocol.NodeID(len(racks)) {
			before[id+1] = w.used(id + 1)
			w.capacity[id+1] = 2*gib + before[id+1] + random.Int64N(20)*random.Int64N(gib)
		}
		if rapid.Bool().Draw(t, "two directories") {
			for id := range protocol.NodeID(len(racks)) {
				first, second := w.total(id+1), gib+random.Int64N(8*gib)
				w.dirs[id+1] = []balance.Disk{{Path: "/a", TotalBytes: first, FreeBytes: first}, {Path: "/b", TotalBytes: second, FreeBytes: second}}
				w.capacity[id+1] += second
			}
		}
		w.run(time.Hour)
		for id, used := range before {
			if w.used(id) > max(used, w.total(id)*4/5) {
				t.Fatalf("broker %d has grown from %d to %d of %d bytes", id, used, w.used(id), w.total(id))
			}
		}
		w.causes = nil
		w.run(30 * time.Minute)
		if w.noise != nil && len(w.causes) > 0 {
			w.run(6 * time.Minute) // the plan may have just begun
			w.causes = nil
			w.run(2 * time.Hour)
		}
		w.wantNoMove()
		if status := w.status(); strings.Contains(status, "copying") {
			t.Fatalf("the status is %q", status)
		}
	})
}

func largeWorld(b *testing.B) *world {
	w := newWorld(b, balancerstate.Full, "a", "b", "c", "a", "b", "c")
	for i := range 1000 {
		w.create(fmt.Sprint("topic", i), int64(i%20+1)<<19, spread(102, 6)...)
	}
	w.now = w.now.Add(time.Hour)
	return w
}

// BenchmarkPass decides for 102,000 partitions. The brokers' responses are ready.
func BenchmarkPass(b *testing.B) {
	for _, name := range []string{"balanced", "balanced with sizes", "new broker", "dead broker"} {
		b.Run(name, func(b *testing.B) {
			w := largeWorld(b)
			switch name {
			case "new broker":
				w.join(7, "a")
			case "dead broker":
				w.fence(6)
				w.now = w.now.Add(delay)
			}
			surveys := map[bool]*survey{false: w.survey(false), true: w.survey(true)}
			for b.Loop() {
				var pl planner
				if name == "balanced" {
					pl.plan.checked, pl.plan.joins = w.now, w.service.history.joins
				}
				p := pl.decide(view{
					img: w.img, settings: balancerstate.SettingsOf(w.img), history: w.service.history, now: w.now,
					survey: func(withSizes bool) *survey { return surveys[withSizes] },
				})
				if hasSteps := len(p.steps) > 0; hasSteps == strings.HasPrefix(name, "balanced") {
					b.Fatalf("the pass has %d steps", len(p.steps))
				}
			}
		})
	}
}
