package sim

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// drawRoundTrip returns mix.roundTrip. Half of the seeds are in one data centre, because they get the most done.
func drawRoundTrip(rng *rand.Rand) time.Duration {
	return []time.Duration{2, 2, 2, 30, 30, 100}[rng.IntN(6)] * time.Millisecond
}

// placeNodes gives each node a distance. Unequal ones let a near follower outrun a far one.
func (w *world) placeNodes() {
	if w.mix.roundTrip == 0 {
		return
	}
	w.net.distance = map[protocol.NodeID]time.Duration{}
	for _, n := range w.nodes {
		w.net.distance[n.id] = w.between(0, w.mix.roundTrip/2)
	}
}

// linkDelay returns what distance adds to a message. Clients are next to every node.
func (n *network) linkDelay(from, to protocol.NodeID) time.Duration {
	if from == to || from == outside || to == outside {
		return 0
	}
	return max(n.distance[from], n.distance[to])
}

const (
	// catchUpWithin is several times what a restart or the move of a short log takes at the longest round trip.
	catchUpWithin = 30 * time.Second
	// gainPerFetch is by how many records the smallest fetch outruns the steady writes of a round trip.
	gainPerFetch = 4
	// latePingsEndWithin covers the timeout of a ping that is already late, and the eviction that it may cause.
	latePingsEndWithin = 5 * time.Second
)

// catchUpUnderLoad checks invariant 28 in a cluster that is whole. It restarts or moves the farthest follower of
// a partition whose writes do not pause.
func (w *world) catchUpUnderLoad() {
	if w.failure() != "" {
		return
	}
	hadLatePings := w.mix.stray > 0
	w.mix.slow, w.mix.stray = 0, 0 // a late message is a pause in the writes
	w.raiseThrottles()
	current := func() target {
		topic, _ := w.check.newestImage().Topic("safe1")
		p, _ := topic.Partition(0)
		return target{topic, p}
	}
	// The delays of the healed cluster can still cause an eviction, whose hold would keep the follower out of the ISR.
	var hold time.Duration
	if w.mix.remedies {
		// A broker that was unreachable is held after its restart, even if no partition could do without it before.
		// No record shows such an eviction.
		hold = longestHold
	} else if hadLatePings {
		w.drive(latePingsEndWithin, nil)
		w.awaitWhole()
		hold = w.check.remainingHold(w.farthestFollower(current().partition))
	}
	if hold > 0 {
		w.drive(hold, nil)
		w.awaitWhole()
	}
	before := current().partition
	far := w.farthestFollower(before)
	defer w.writeSteadily(current, w.net.linkDelay(before.Leader, far))()

	// The balancer would take a partition with two replicas for the operator's wish.
	if w.mix.balancer || w.rng.IntN(2) == 0 {
		w.tracef("node %d restarts under steady writes", far)
		w.node(far).shutDown()
		w.awaitUnderLoad("shutdown", current, func(*metadata.Partition) bool { return w.node(far).dead() })
		w.node(far).start()
	} else {
		w.tracef("the replica on node %d is removed and added under steady writes", far)
		w.moveUnderLoad(current, slices.DeleteFunc(slices.Clone(before.Replicas), func(id protocol.NodeID) bool { return id == far }))
		w.moveUnderLoad(current, before.Replicas)
	}
	w.awaitUnderLoad("return to the ISR", current, func(p *metadata.Partition) bool { return len(p.ISR) == len(p.Replicas) })
}

// raiseThrottles keeps the throttles on, but above the rate of the writes.
func (w *world) raiseThrottles() {
	for _, n := range w.brokers() {
		for _, side := range []string{"leader", "follower"} {
			w.load.setConfig(n, kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(n.id)), side+".replication.throttled.rate", new("100000"))
		}
	}
}

func (w *world) farthestFollower(p *metadata.Partition) protocol.NodeID {
	followers := slices.DeleteFunc(slices.Clone(p.Replicas), func(id protocol.NodeID) bool { return id == p.Leader })
	return slices.MaxFunc(followers, func(a, b protocol.NodeID) int { return cmp.Compare(w.net.distance[a], w.net.distance[b]) })
}

// writeSteadily writes several times in each round trip of a link, but at most every few milliseconds.
func (w *world) writeSteadily(to func() target, linkDelay time.Duration) (stop func()) {
	stopped, pause := false, max(linkDelay/4, 5*time.Millisecond)
	var next func()
	next = func() {
		if !stopped {
			w.load.produceTo(to())
			w.after(w.between(pause, pause+time.Millisecond), "", next)
		}
	}
	w.after(0, "", next)
	return func() { stopped = true }
}

func (w *world) moveUnderLoad(current func() target, replicas []protocol.NodeID) {
	var asked time.Time
	w.awaitUnderLoad("reassignment", current, func(p *metadata.Partition) bool {
		isMoving := len(p.AddingReplicas)+len(p.RemovingReplicas) > 0
		done := !isMoving && slices.Equal(p.Replicas, replicas)
		if !done && !isMoving && time.Since(asked) > 5*time.Second { // the controller may be changing
			asked = time.Now()
			w.load.alterAssignments(current(), protocol.Int32s(replicas))
		}
		return done
	})
}

func (w *world) awaitUnderLoad(what string, current func() target, done func(*metadata.Partition) bool) {
	at := current()
	records := w.check.end(key{at.topic.ID, at.partition.ID})
	limit := max(catchUpWithin, time.Duration(records/gainPerFetch)*w.mix.roundTrip)
	w.drive(limit, func() bool { return done(current().partition) })
	if p := current().partition; !done(p) {
		w.failf("invariant 28: under steady writes, the %s has not ended after %v: %s", what, limit, brief(p))
	}
}
