package balancer

import (
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/cluster/balancerstate"
	"github.com/klamm/klamm/protocol"
)

// withFullDisk has orders-0 on brokers 1, 2 and 4. It fills the disk of broker 4, which has withdrawn it.
func withFullDisk(t *testing.T, isr ...protocol.NodeID) *world {
	w := newWorld(t, balancerstate.RepairOnly, "a", "b", "c", "c")
	w.create("orders", 30*gib, on(1, 2, 4))
	w.mount(4, 30)
	w.withdraw(w.partition("orders", 0), 4, isr...)
	return w
}

func TestFullDiskIsRelievedAtOnce(t *testing.T) {
	for _, isr := range [][]protocol.NodeID{on(1, 2, 4), on(1, 2)} {
		w := withFullDisk(t, isr...)
		w.run(2 * interval)
		w.wantReplicas("orders", 0, 1, 2, 3)
		w.wantStatus()
	}
}

func TestFullDiskIsRelievedBeforeAShortOne(t *testing.T) {
	w := withFullDisk(t, 1, 2, 4)
	w.join(2, "c")
	w.mount(2, 40)
	if got := w.refusal(replace(balancerstate.Relief, 2, 3)); !strings.Contains(got, "has withdrawn") {
		t.Errorf("the controller's error is %q", got)
	}
	w.run(time.Hour)
	w.wantReplicas("orders", 0, 1, 2, 3)
}

func TestOneFullDiskAmongSeveralIsRelieved(t *testing.T) {
	w := withFullDisk(t, 1, 2, 4)
	w.mount(4, 30, 100)
	w.create("larger", 40*gib, on(1, 2, 4))
	w.located[w.partition("larger", 0).replica(4)] = 1
	w.run(time.Hour)
	w.wantReplicas("orders", 0, 1, 2, 3)
	w.wantReplicas("larger", 0, 1, 2, 4)
}

func TestBlockedReliefSaysWhy(t *testing.T) {
	tp := protocol.TopicPartition{Topic: "orders"}
	for want, prepare := range map[balancerstate.Obstacle]func(*world){
		balancerstate.UnderReplicated: func(w *world) { w.fence(2) },
		balancerstate.HasWithdrawn:    func(w *world) { w.withdraw(w.partition("orders", 0), 2, 1, 2, 4) },
		balancerstate.Excluded:        func(w *world) { w.set(config.BalancerExcludeKey, "orders") },
		isDamaged:                     func(w *world) { w.damaged[tp] = true },
		hasLoss:                       func(w *world) { w.lost[tp] = true },
		noTarget:                      func(w *world) { w.fence(3) },
		noRoom:                        func(w *world) { w.mount(3, 40) },
		needsDiskMove:                 func(w *world) { w.fence(3); w.mount(4, 30, 100) },
		losesRack:                     func(w *world) { w.join(3, "a") },
		"no records to move":          func(w *world) { w.sizes[tp] = 0; w.mount(4, 0) },
	} {
		w := withFullDisk(t, 1, 2, 4)
		prepare(w)
		w.run(delay / 2)
		w.wantStatus("relief blocked", "broker 4", "/data0", string(want))
		w.wantNoMove()
	}
}
