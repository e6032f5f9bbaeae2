package balancer

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/cluster/balancerstate"
	"github.com/klamm/klamm/internal/cluster/imagetest"
	"github.com/klamm/klamm/internal/cluster/ownfeature"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

func fiveBrokers(t *testing.T, mode balancerstate.Mode) *world {
	return newWorld(t, mode, "", "", "", "", "")
}

func TestReplicasAreReplacedOnlyAfterTheWholeDelay(t *testing.T) {
	w := fiveBrokers(t, balancerstate.RepairOnly)
	w.create("orders", gib, spread(10, 5)...)
	w.fence(4)
	w.run(delay - time.Minute)
	w.join(4, "")
	w.fence(4)
	w.run(delay - interval)
	w.wantStatus("repair waiting 6: a replica is replaced once it has been down for 30m")
	w.wantNoMove()
	w.run(3 * interval)
	if w.count(4) != 0 || w.causes[0] != "balancer: broker 4 down for 30m" || len(balancerstate.Entries(w.img)) > 0 {
		t.Errorf("broker 4 has %d replicas after %q, with the records %v", w.count(4), w.causes, balancerstate.Entries(w.img))
	}
	w.wantStatus()
}

func TestReturnWithinOneDeltaBeginsTheDelayAgain(t *testing.T) {
	for name, hasReturned := range map[string]bool{"a return": true, "a registration that stays fenced": false} {
		t.Run(name, func(t *testing.T) {
			w := fiveBrokers(t, balancerstate.RepairOnly)
			w.create("orders", gib, spread(10, 5)...)
			w.fence(4)
			w.run(delay - time.Minute)
			registration := &record.RegisterBroker{
				BrokerID: 4, BrokerEpoch: 1000, Fenced: !hasReturned, Features: []record.FeatureRange{ownfeature.Cluster.Range()},
			}
			first := imagetest.Delta(t, w.img, registration)
			w.img = first.Apply(w.img.Offset()+1, w.epoch, 0)
			second := imagetest.Delta(t, w.img, &record.BrokerRegistrationChange{BrokerID: 4, BrokerEpoch: 1000, Fenced: 1})
			w.img = second.Apply(w.img.Offset()+1, w.epoch, 0)
			w.service.history.apply(second.Merged([]*metadata.Delta{first}), w.img, w.now)
			w.run(delay - interval)
			if isKept := w.count(4) == 6; isKept != hasReturned {
				t.Errorf("broker 4 has %d of its 6 replicas after %q", w.count(4), w.causes)
			}
		})
	}
}

func TestNothingMovesWhileOffOrPaused(t *testing.T) {
	w := fiveBrokers(t, balancerstate.Off)
	w.create("orders", gib, spread(10, 5)...)
	w.fence(4)
	w.run(2 * delay)
	w.wantStatus("repair planned 6")
	w.set(config.BalancerPausedUntilKey, strconv.FormatInt(w.now.Add(time.Hour).UnixMilli(), 10))
	w.set(config.BalancerModeKey, "full")
	w.run(time.Hour - interval)
	w.wantStatus("repair planned 6")
	w.wantNoMove()
	w.run(interval)
	w.wantStatus("repair copying 6")
}

func TestRepairKeepsAReplicaThatWasInSyncAgainBetweenTwoPasses(t *testing.T) {
	w := newWorld(t, balancerstate.RepairOnly, "", "", "", "", "", "", "")
	w.create("orders", gib, on(1, 2, 3))
	w.fence(2)
	w.run(delay)
	added := w.partition("orders", 0).AddingReplicas[0]
	w.join(2, "")
	w.catchUp(w.partition("orders", 0), 2)
	w.fence(3, 2)
	w.catchUp(w.partition("orders", 0), added)
	w.run(delay - interval)
	w.wantReplicas("orders", 0, 1, 2, 3, added)
	w.run(5 * interval)
	if p := w.partition("orders", 0); w.count(2)+w.count(3) > 0 || len(p.ISR) != 3 {
		t.Errorf("after the delay, the partition is %+v", p.Partition)
	}
}

func TestRepairThatHasItsCopyEndsWhileNoOtherMayStart(t *testing.T) {
	for name, stop := range map[string]func(*world){
		"wide outage": func(*world) {},
		"off":         func(w *world) { w.set(config.BalancerModeKey, "off") },
		"paused": func(w *world) {
			w.set(config.BalancerPausedUntilKey, strconv.FormatInt(w.now.Add(24*time.Hour).UnixMilli(), 10))
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := fiveBrokers(t, balancerstate.RepairOnly)
			w.create("orders", gib, on(1, 5, 4))
			w.frozen = true
			w.fence(4)
			w.run(delay)
			added := w.partition("orders", 0).AddingReplicas[0]
			w.fence(5)
			stop(w)
			w.run(delay) // both are lost now, and broker 5 comes first
			w.frozen = false
			w.run(interval)
			w.wantReplicas("orders", 0, 1, added, 5)
			if started := w.service.started[balancerstate.Repair].Moves; started != 1 {
				t.Errorf("%d repairs count as started, want 1", started)
			}
		})
	}
}

func TestRepairOfAnOfflinePartitionNamesTheRecovery(t *testing.T) {
	w := fiveBrokers(t, balancerstate.RepairOnly)
	w.create("orders", gib, on(4, 5))
	w.fence(5, 4)
	w.join(5, "")
	w.run(2 * delay)
	w.wantStatus("blocked 1: orders-0 has no leader; see klamm partition recover")
	w.wantNoMove()
}

func TestBlockedRepairSaysWhy(t *testing.T) {
	tp := protocol.TopicPartition{Topic: "orders"}
	for want, prepare := range map[string]func(w *world){
		"blocked 1: orders-0 has its only replica":      func(w *world) { w.create("orders", gib, on(4)) },
		"blocked 1: orders-0 has no other broker":       func(w *world) { w.create("orders", gib, on(1, 2, 3, 4, 5)) },
		"blocked 1: orders-0 has no other broker that":  func(w *world) { w.create("orders", 1000*gib, on(1, 2, 4)) },
		"blocked 1: orders-0 has a damaged replica":     func(w *world) { w.create("orders", gib, on(1, 4)); w.damaged[tp] = true },
		"blocked 1: orders-0 has a replica on a runn":   func(w *world) { w.create("orders", gib, on(1, 4)); w.silent[1] = true },
		"blocked 1: orders-0 is being reassigned":       func(w *world) { w.create("orders", gib, on(1, 4)); w.reassign("orders", 0, 2, 4); w.frozen = true },
		"blocked 1: orders-0 is not repaired while":     func(w *world) { w.create("orders", gib, on(1, 4, 5)); w.fence(5) },
		"blocked 1: orders-0 can move only to a broker": func(w *world) { w.create("orders", gib, on(1, 2, 3, 4)); w.silent[5] = true },
		"waiting 1: orders-0 matches":                   func(w *world) { w.create("orders", gib, on(1, 4)); w.set(config.BalancerExcludeKey, "ord.*") },
	} {
		w := fiveBrokers(t, balancerstate.RepairOnly)
		prepare(w)
		w.fence(4)
		w.run(2 * delay)
		w.wantStatus(want)
		w.wantNoMove()
	}
}

func TestZoneThatFailsAndReturnsCausesNoMove(t *testing.T) {
	w := newWorld(t, balancerstate.Full, "a", "b", "c", "d", "a", "b", "c", "d")
	w.create("orders", gib, spread(16, 8)...)
	w.fence(2, 6)
	w.run(4 * delay)
	w.join(2, "b")
	w.run(5 * time.Minute)
	w.wantStatus("not in the next 5m, because an outage of several brokers")
	w.join(6, "b")
	w.run(4 * delay)
	w.wantNoMove()
}

func TestBrokerGetsBackTheTimeWithoutAController(t *testing.T) {
	for outage, grace := range map[time.Duration]time.Duration{2 * time.Minute: 2 * time.Minute, time.Hour: 10 * time.Minute} {
		w := fiveBrokers(t, balancerstate.RepairOnly)
		w.create("orders", gib, on(1, 2, 4))
		w.fence(4)
		w.run(delay - time.Minute)
		w.now = w.now.Add(outage)
		w.electController()
		w.electController() // a quick second election does not shorten the grace period
		w.wantStatus("repair waiting 1", "not in the next "+roughly(grace))
		w.run(grace - interval)
		w.wantNoMove()
		w.run(interval)
		w.wantStatus("repair copying 1")
	}
}

func TestReplacedBrokerDoesNotCountAsPartOfAnOutage(t *testing.T) {
	w := fiveBrokers(t, balancerstate.RepairOnly)
	w.create("orders", gib, on(3, 4, 5))
	for _, id := range on(5, 4) {
		w.fence(id)
		w.run(delay + 2*interval)
	}
	w.wantReplicas("orders", 0, 1, 2, 3)
}

func TestRepairPrefersTheRackAndAvoidsAFullDisk(t *testing.T) {
	for capacity, want := range map[int64]protocol.NodeID{1000 * gib: 5, 11 * gib: 5, 10 * gib: 4} {
		w := newWorld(t, balancerstate.RepairOnly, "a", "b", "c", "a", "c")
		w.create("orders", 10*gib, on(1, 2, 3))
		w.capacity[5] = capacity
		w.fence(3)
		w.run(delay + 2*interval)
		w.wantReplicas("orders", 0, 1, 2, want)
	}
}

func TestWaveIsLimitedAndBeginsWithTheFewestInSync(t *testing.T) {
	w := newWorld(t, balancerstate.RepairOnly, "", "", "", "")
	w.create("large", 4*gib, slices.Repeat([][]protocol.NodeID{on(1, 2, 4)}, 3)...)
	w.create("weak", 4*gib, on(2, 4))
	w.create("tiny", 0, slices.Repeat([][]protocol.NodeID{on(2, 3, 4)}, 600)...)
	w.fence(4)
	w.now = w.now.Add(delay)
	w.wantStatus("repair copying 500", "repair planned 104")
	if len(w.partition("weak", 0).AddingReplicas) == 0 || w.copied > 8*gib {
		t.Errorf("the first wave copies %d GiB, and weak-0 is %+v", w.copied/gib, w.partition("weak", 0).Partition)
	}
}

func TestOfflineReplicaOfARunningBrokerIsReplaced(t *testing.T) {
	w := fiveBrokers(t, balancerstate.RepairOnly)
	w.create("orders", gib, on(1, 2), on(1, 2))
	change := record.NewPartitionChange(w.partition("orders", 0).topic.ID, 0)
	change.ISR, change.Directories = on(1), []protocol.UUID{{}, protocol.LostDir}
	w.run(delay)
	w.apply(change)
	w.run(delay)
	w.wantNoMove()
	w.run(2 * interval)
	w.wantReplicas("orders", 0, 1, 3)
	w.wantReplicas("orders", 1, 1, 2)
}

// repairing has a repair of orders-0 from broker 3 to broker 4 in progress.
func repairing(t *testing.T) *world {
	w := newWorld(t, balancerstate.RepairOnly, "", "", "", "", "", "", "")
	w.create("orders", gib, on(1, 2, 3))
	w.fence(3)
	w.frozen = true
	w.run(delay)
	w.wantReplicas("orders", 0, 1, 2, 3, 4)
	return w
}

func TestRepairIsCancelledIfTheOldReplicaIsInSyncFirst(t *testing.T) {
	w := repairing(t)
	w.join(3, "")
	w.catchUp(w.partition("orders", 0), 3)
	w.run(interval)
	w.wantReplicas("orders", 0, 1, 2, 3)
}

func TestCancelledRepairKeepsThePreferredLeader(t *testing.T) {
	w := fiveBrokers(t, balancerstate.RepairOnly)
	w.create("orders", gib, on(3, 1, 2))
	w.fence(3)
	w.frozen = true
	w.run(delay)
	w.join(3, "")
	w.catchUp(w.partition("orders", 0), 3)
	w.run(interval)
	if got := w.partition("orders", 0).Replicas; !slices.Equal(got, on(3, 1, 2)) || len(w.causes) != 2 {
		t.Errorf("the replicas are %v after %q", got, w.causes)
	}
}

// waitingRepair has broker 3 back, broker 2 down, and the new replica on broker 4 in sync.
func waitingRepair(t *testing.T) *world {
	w := repairing(t)
	w.set("min.insync.replicas", "2")
	w.join(3, "")
	w.fence(2)
	w.catchUp(w.partition("orders", 0), 4)
	w.wantReplicas("orders", 0, 1, 2, 3, 4)
	return w
}

func TestReplicaThatHasReturnedGetsAnotherDelay(t *testing.T) {
	w := waitingRepair(t)
	w.catchUp(w.partition("orders", 0), 3)
	w.fence(3)
	w.fence(1)
	w.run(2 * delay)
	w.wantReplicas("orders", 0, 1, 2, 3, 4)
}

func TestWaitingRepairEndsOnceTheOldReplicaIsLostAgain(t *testing.T) {
	w := waitingRepair(t)
	w.fence(3)
	w.frozen = false
	w.run(delay + 3*interval)
	w.wantReplicas("orders", 0, 1, 4, 5)
}

func TestPassThatEndsAMoveStillReportsItsPartition(t *testing.T) {
	confirmed := repairing(t)
	confirmed.fence(2)
	confirmed.catchUp(confirmed.partition("orders", 0), 4)
	confirmed.wantStatus("repair waiting 1: orders-0 is ending its move")
	confirmed.wantReplicas("orders", 0, 1, 2, 4)

	cancelled := repairing(t)
	cancelled.fence(4)
	cancelled.run(5 * time.Minute)
	cancelled.now = cancelled.now.Add(interval)
	cancelled.wantStatus("repair waiting 1: orders-0 is ending its move")
	cancelled.wantReplicas("orders", 0, 1, 2, 3)
}

func TestNewReplicaThatMayLeadIsNotCancelled(t *testing.T) {
	w := waitingRepair(t)
	w.fence(4)
	w.run(10 * time.Minute)
	w.wantReplicas("orders", 0, 1, 2, 3, 4)
	w.wantStatus("repair blocked 1: orders-0 keeps a new replica")
}

func TestWithdrawnReplicaInSyncDoesNotHideADeadOne(t *testing.T) {
	w := fiveBrokers(t, balancerstate.RepairOnly)
	w.create("orders", gib, on(1, 2, 3))
	change := record.NewPartitionChange(w.partition("orders", 0).topic.ID, 0)
	change.Leader, change.Directories = 2, []protocol.UUID{protocol.LostDir, {}, {}}
	w.apply(change)
	w.fence(3)
	w.run(delay + 3*interval)
	w.wantReplicas("orders", 0, 1, 2, 4)
}

func TestMissingSizesAreNoProgress(t *testing.T) {
	w := repairing(t)
	w.silent[1], w.silent[2] = true, true
	w.run(interval)
	clear(w.silent)
	for range 30 {
		w.sizes[protocol.TopicPartition{Topic: "orders"}]--
		w.run(interval)
	}
	w.wantStatus("repair copying 1")
}

func TestDeadBrokerWithOnlyASingleReplicaHoldsNothingBack(t *testing.T) {
	w := fiveBrokers(t, balancerstate.Full)
	w.create("orders", gib, spread(10, 5)...)
	w.create("scratch", gib, on(4))
	w.fence(4)
	w.run(2 * delay)
	w.fence(3)
	w.run(2 * delay)
	w.join(6, "")
	w.run(2 * delay)
	if w.count(3) != 0 || w.count(4) != 1 || w.count(6) < 7 {
		t.Errorf("brokers 3, 4 and 6 have %d, %d and %d replicas", w.count(3), w.count(4), w.count(6))
	}
	w.wantStatus("repair blocked 1: scratch-0 has its only replica")
}

func TestStuckMoveDoesNotPreventARelief(t *testing.T) {
	w := repairing(t)
	w.create("large", 10*gib, on(5, 6), on(5, 6))
	w.capacity[5] = 21 * gib
	w.run(21 * time.Minute)
	w.wantStatus("repair blocked 1", "relief copying 1")
}

func TestStepsThatKeepFailingAreReported(t *testing.T) {
	w := fiveBrokers(t, balancerstate.RepairOnly)
	for i := range 2 {
		p := &pass{view: view{now: w.now.Add(time.Duration(i) * interval), settings: balancerstate.SettingsOf(w.img)}, steps: []step{{}, {}}}
		w.service.sendAll(t.Context(), p)
		if len(p.report.Work) != i {
			t.Errorf("pass %d reports %+v", i, p.report.Work)
		}
	}
}

func TestRepairFindsAnotherTargetIfItsOwnDies(t *testing.T) {
	w := repairing(t)
	w.fence(4)
	w.run(5 * time.Minute)
	w.wantReplicas("orders", 0, 1, 2, 3, 4)
	w.run(2 * interval)
	w.wantReplicas("orders", 0, 1, 2, 3, 5)
}

func TestMoveWithoutALeaderIsNotCancelled(t *testing.T) {
	w := repairing(t)
	w.set("unclean.leader.election.enable", "true")
	w.fence(4, 2, 1)
	w.run(2 * delay)
	w.wantReplicas("orders", 0, 1, 2, 3, 4)
	w.wantStatus("repair blocked 1: orders-0 has no leader")
}

func TestRepairWithoutProgressContinuesAndNamesTheRate(t *testing.T) {
	w := repairing(t)
	w.run(11 * time.Minute)
	w.wantStatus("repair blocked 1", config.BalancerRateKey)
	w.wantReplicas("orders", 0, 1, 2, 3, 4)
}

func TestOperatorsCancellationHoldsForAnHour(t *testing.T) {
	w := repairing(t)
	w.reassign("orders", 0)
	w.run(time.Hour)
	w.wantStatus("repair waiting 1: orders-0 was taken over")
	w.wantReplicas("orders", 0, 1, 2, 3)
	w.run(2 * interval)
	w.wantReplicas("orders", 0, 1, 2, 3, 4)
}
