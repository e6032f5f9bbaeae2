package sim

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/cluster/balancerstate"
	"github.com/klamm/klamm/internal/cluster/clusterstate"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// This file has the balancer's settings, and its faults in random runs.

// balancerSettings are the dynamic configs of a run. The mode is always full.
type balancerSettings struct {
	interval, replaceAfter time.Duration
	bytesPerSecond         int
}

// unthrottled is a rate that no run reaches.
const unthrottled = 50_000_000

// enableBalancer sets the mode full, and repeats the request until it has taken effect.
func (w *world) enableBalancer(s balancerSettings) {
	if w.balancerIsOn() {
		return
	}
	w.tracef("enable the balancer: %+v", s)
	w.load.ask(w.load.anyBroker(), &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeBroker,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: config.BalancerModeKey, Value: new(string(balancerstate.Full))},
			{Name: config.BalancerIntervalKey, Value: new(ms(s.interval))},
			{Name: config.BalancerReplaceAfterKey, Value: new(ms(s.replaceAfter))},
			{Name: config.BalancerRateKey, Value: new(fmt.Sprint(s.bytesPerSecond))},
		},
	}}}, nil)
	w.after(w.between(300*time.Millisecond, 500*time.Millisecond), "", func() { w.enableBalancer(s) })
}

func (w *world) balancerIsOn() bool {
	return balancerstate.ModeOf(w.check.newestImage()) == balancerstate.Full
}

// addBalancer gives a random run spare brokers. Two of seven can be down without being a third of the cluster.
func (m *mix) addBalancer(rng *rand.Rand) {
	m.balancer, m.brokers = true, []int{4, 5, 5, 7}[rng.IntN(4)]
	m.faults["long outage"] = 1 + rng.IntN(4)
	m.handsOff = rng.IntN(2) == 0
	if rng.IntN(3) == 0 {
		m.racks = map[protocol.NodeID]string{}
		for id := range protocol.NodeID(m.controllers + m.brokers) {
			m.racks[id+1] = fmt.Sprint("rack", id%3)
		}
	}
	// The balancer starts no repair while several brokers are down, and no other move while any is.
	m.gap *= 2
}

// startBalancer turns the balancer on in a random run, and plans the faults that are aimed at it.
func (w *world) startBalancer() {
	if w.mix.smallDisks {
		w.after(time.Second, "", w.limitDisks) // the nodes have formatted them by then
	}
	w.enableBalancer(balancerSettings{
		interval:       w.between(150*time.Millisecond, 250*time.Millisecond),
		replaceAfter:   w.between(time.Second, 4*time.Second),
		bytesPerSecond: []int{2000, 10_000, unthrottled}[w.rng.IntN(3)],
	})
	w.afterStep = w.disturbMoves
	if w.rng.IntN(3) > 0 {
		w.after(w.between(3*time.Second, w.mix.during), "", w.loseBroker)
	}
}

// operatorHoldsBack reports whether the load omits a reassignment or a cancellation. At the usual
// rate, the balancer would always be waiting for the operator.
func (w *world) operatorHoldsBack() bool {
	return w.mix.balancer && (w.mix.handsOff || w.rng.IntN(4) > 0)
}

// loseBroker stops a broker permanently. It spares the voters, of which the faults could then take a majority.
func (w *world) loseBroker() {
	candidates := slices.DeleteFunc(w.brokers(), func(n *node) bool { return n.controller })
	n := candidates[w.rng.IntN(len(candidates))]
	w.inject(fmt.Sprintf("node %d is lost", n.id), func() {
		n.kill(nil)
		n.gone = true
	})
}

// longOutage takes a broker away for about as long as its replicas need to be replaced.
func (w *world) longOutage(n *node) {
	d := w.between(time.Second, 12*time.Second)
	if w.mix.faults["kill"] > 0 { // see newMix
		n.kill(nil)
		w.after(d, "", n.start)
		return
	}
	w.tracef("node %d stalls", n.id)
	w.net.setPaused(n.id, true)
	w.after(d, fmt.Sprintf("node %d goes on", n.id), func() {
		w.net.setPaused(n.id, false)
		w.net.reopen()
	})
}

// disturbMoves aims faults at the first and the last moment of some moves, which random times rarely hit.
func (w *world) disturbMoves() {
	events := w.check.takeMoveEvents()
	if len(events) == 0 || w.load.stopped || w.rng.IntN(4) > 0 {
		return
	}
	e := events[w.rng.IntN(len(events))]
	n := w.node(e.replicas[w.rng.IntN(len(e.replicas))])
	switch {
	case !e.completed:
		w.inject(fmt.Sprintf("node %d fails during a move", n.id), func() {
			w.check.noteMove(secondFailures)
			w.longOutage(n)
		})
	case w.mix.synced:
		w.cutPowerAfterMove(n)
	case w.mix.faults["power cut"] > 0 && slices.Contains(e.replicas, w.mix.victim):
		w.cutPowerAfterMove(w.node(w.mix.victim))
	}
}

func (w *world) cutPowerAfterMove(n *node) {
	w.inject(fmt.Sprintf("node %d loses power after a move", n.id), func() {
		w.check.noteMove(powerLosses)
		n.kill(w.rng)
		w.restart(n)
	})
}

// awaitRepairs requires the balancer to replace the lost broker wherever it may. That broker then returns if
// a partition still needs it, as when it has the only copy, and in half of the other runs.
func (w *world) awaitRepairs() {
	i := slices.IndexFunc(w.nodes, func(n *node) bool { return n.gone })
	if i < 0 {
		return
	}
	lost := w.nodes[i]
	if w.mix.smallDisks { // or a partition might have no broker with room
		for _, n := range w.brokers() {
			n.freeSpace()
		}
	}
	// A reassignment or a new topic that is still on its way could name the broker.
	w.drive(10*time.Second, nil)
	w.drive(5*time.Minute, func() bool { return w.check.steps%16 == 0 && w.unrepaired(lost) == "" })
	if why := w.unrepaired(lost); why != "" {
		w.failf("five minutes after the last fault, broker %d is not replaced: %s; health says %q", lost.id, why, w.balancerWarnings())
	}
	isNeeded := len(maps.Collect(w.check.newestImage().PartitionsOn(lost.id))) > 0
	if !isNeeded && w.rng.IntN(2) == 0 {
		w.check.noteMove(lostForGood)
		return
	}
	w.check.noteMove(lateReturns)
	lost.gone = false
	lost.start()
}

func (w *world) balancerWarnings() (all []string) {
	for _, n := range w.brokers() {
		if n.listens(protocol.BrokerListener) != 0 {
			all = append(all, n.reported(problem.BalancerBlocked)...)
		}
	}
	return all
}

// unrepaired names a partition that the balancer must still move off a broker, or returns "".
func (w *world) unrepaired(lost *node) string {
	img := w.check.newestImage()
	for _, n := range w.present() {
		if b, ok := img.Broker(n.id); n.broker && (!ok || b.Fenced) {
			return fmt.Sprintf("broker %d is fenced", n.id)
		}
	}
	for t, p := range img.PartitionsOn(lost.id) {
		if mayRepair(img, t, p) {
			return fmt.Sprintf("%s-%d has %s", t.Name, p.ID, brief(p))
		}
	}
	return ""
}

func mayRepair(img *metadata.Image, t *metadata.Topic, p *metadata.Partition) bool {
	_, isAutomatic := balancerstate.InProgress(img, t, p)
	return p.Leader != protocol.NoNode && len(p.Replicas) > 1 && (isAutomatic || !clusterstate.IsReassigning(p))
}
