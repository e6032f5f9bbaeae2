package sim

import (
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
)

var pairRounds = flag.Int("pair-rounds", 0, "play every pair of faults with this many seeds; 0 plays a sample")

// pairFault strikes a broker, and lasts until endFaults.
type pairFault struct {
	name   string
	strike func(r *pairRun, n *node)
}

var pairFaults = []pairFault{
	{"crash", func(_ *pairRun, n *node) { n.kill(nil) }},
	{"power-loss", func(_ *pairRun, n *node) { n.losePower() }},
	{"wiped-disk", func(r *pairRun, n *node) { r.stopSomehow(n); n.wipe() }},
	{"missing-directory", func(r *pairRun, n *node) { r.stopSomehow(n); n.removeDirectory(r.tp) }},
	{"changed-byte", func(r *pairRun, n *node) { r.stopSomehow(n); n.changeByte(r.tp) }},
	{"full-disk", func(_ *pairRun, n *node) { n.fill() }},
	{"freeze", func(r *pairRun, n *node) { r.net.setPaused(n.id, true) }},
	{"isolation", func(r *pairRun, n *node) { r.net.setCut(r.linksOf(n), true) }},
	{"reassignment", (*pairRun).moveAway},
	{"clock-jump", (*pairRun).jumpClock},
	{"late-config", (*pairRun).delayConfig},
	{"changed-digit", func(r *pairRun, n *node) {
		r.stopSomehow(n)
		r.changedOffsets[n.id] = append(r.changedOffsets[n.id], n.changeDigit(r.tp))
	}},
}

// pair is one run: two faults, on one broker or on two, maybe after a crash of all.
type pair struct {
	first, second      pairFault
	twoNodes, crashAll bool
	seed               uint64
	balancer           bool
}

func (p pair) String() string {
	where := map[bool]string{false: "one-node", true: "two-nodes"}[p.twoNodes]
	if p.crashAll {
		where += "-after-crash"
	}
	return fmt.Sprintf("%s,%s,%s,%d", p.first.name, p.second.name, where, p.seed)
}

func allPairs(rounds int) (pairs []pair) {
	for range rounds {
		for _, first := range pairFaults {
			for _, second := range pairFaults {
				for variant := range 4 {
					pairs = append(pairs, pair{first: first, second: second, twoNodes: variant&1 != 0, crashAll: variant&2 != 0, seed: uint64(len(pairs))})
				}
			}
		}
	}
	return pairs
}

// TestPairs plays every ordered pair of faults against a partition with three replicas, and
// checks invariant 15. The seed decides the rest: min.insync.replicas, the ELR, whether a
// replica lags, whether the faults overlap, and the order in which brokers stop and return.
func TestPairs(t *testing.T) {
	stride := 11
	if withRaceDetector {
		stride = 149
	}
	playPairs(t, stride, false)
}

// TestBalancerPairs plays them while the balancer replaces the replicas that are down for a second.
func TestBalancerPairs(t *testing.T) {
	all := playPairs(t, 149, true)
	t.Logf("%v", all.moves)
	if all.steps > 0 && *pairRounds > 0 && all.moves[completedRepairs] == 0 {
		t.Error("the balancer has completed no repair")
	}
}

// playPairs plays all pairs with -pair-rounds, and otherwise one of every stride.
func playPairs(t *testing.T, stride int, balancer bool) counts {
	var runs []run
	for i, p := range allPairs(max(*pairRounds, 1)) {
		if *pairRounds == 0 && i%stride != 0 {
			continue
		}
		p.balancer = balancer
		runs = append(runs, run{name: p.String(), seed: p.seed, play: func(d *driver) { newPairRun(d, p).play() }})
	}
	return playAll(t, runs)
}

// pairRun has the controller 1, the replicas 2 (the leader), 3 and 4, and the spare broker 5.
type pairRun struct {
	*script
	pair
	tp       protocol.TopicPartition
	sent     int
	inFlight map[string]*flight
	// destroyed are the values whose last intact copy a fault has taken.
	destroyed map[string]bool
	// deletedTo is the offset below which the records are not wanted.
	deletedTo int64
	// atLastCheck has what each broker took to be true at the last call of checkStarts.
	atLastCheck map[protocol.NodeID]belief
	// changedOffsets are the offsets that changed digits have produced in each node's checkpoints.
	changedOffsets map[protocol.NodeID][]string
}

func newPairRun(d *driver, p pair) *pairRun {
	d.interrupt()
	rng := d.rng
	m := mix{brokers: 4, controllers: 1, evidence: rng.IntN(4) > 0, diskFaults: true, withoutELR: rng.IntN(5) == 0, balancer: p.balancer}
	s := &script{world: d.addWorld(p.seed, m), topic: "pairs", spares: 1}
	return &pairRun{
		script: s, pair: p, tp: protocol.TopicPartition{Topic: s.topic},
		inFlight: map[string]*flight{}, destroyed: map[string]bool{}, changedOffsets: map[protocol.NodeID][]string{},
		atLastCheck: map[protocol.NodeID]belief{},
	}
}

func (r *pairRun) play() {
	defer r.end()
	r.begin(map[string]string{"min.insync.replicas": fmt.Sprint(2 - r.rng.IntN(4)/3), "retention.ms": fmt.Sprint(pairRetention.Milliseconds())})
	r.afterStep = r.checkStarts
	if r.balancer {
		r.enableBalancer(balancerSettings{interval: 101 * time.Millisecond, replaceAfter: time.Second, bytesPerSecond: unthrottled})
		r.until("the balancer is on", r.balancerIsOn)
	}
	r.write(30)
	r.collectOutcomes()
	if len(r.acked) < r.sent/2 {
		r.failf("only %d of %d records are acknowledged before the first fault", len(r.acked), r.sent)
	}
	if r.rng.IntN(4) > 0 {
		r.deleteFirstRecords()
	}
	if r.rng.IntN(3) == 0 {
		r.tracef("replica 4 lags")
		r.net.setCut([][2]protocol.NodeID{{4, 2}, {4, 3}}, true)
		r.wait(2 * maxLag)
		r.write(10)
	}
	r.wait(r.between(0, 7*time.Second)) // with or without a checkpoint of the high watermark
	if r.crashAll {
		gap := time.Duration(r.rng.IntN(2)) * time.Second
		for _, id := range []protocol.NodeID{5, 4, 3, 2} {
			r.node(id).kill(nil)
			r.wait(gap)
		}
	}
	victims := []*node{r.node(2), r.node(2)}
	if r.twoNodes {
		victims[r.rng.IntN(2)] = r.node(3)
	}
	r.inflict(r.first, victims[0])
	r.write(5)
	if r.balancer && r.rng.IntN(2) == 0 {
		r.awaitMoveEvent(r.rng.IntN(2) == 0)
	} else {
		r.wait(r.between(0, 2*sessionTimeout))
		if r.rng.IntN(2) == 0 {
			r.endFaults(victims[0])
			r.wait(r.between(0, time.Second))
		}
		r.write(5)
	}
	r.inflict(r.second, victims[1])
	r.write(5)
	r.wait(r.between(0, 2*sessionTimeout))
	r.net.mu.Lock()
	clear(r.net.cut)
	r.net.mu.Unlock()
	brokers := r.brokers()
	r.rng.Shuffle(len(brokers), func(i, j int) { brokers[i], brokers[j] = brokers[j], brokers[i] })
	for _, n := range brokers {
		r.endFaults(n)
		r.wait(time.Duration(r.rng.IntN(2)) * r.between(0, 8*time.Second))
		r.write(1)
	}
	r.settle()
	// What a node has lost or believes wrongly spreads only once it leads.
	for _, n := range slices.Compact(victims) {
		if r.tryToElect(n) {
			r.wait(2 * retentionCheck)
			r.settle()
		}
	}
	if r.balancer {
		r.awaitRest()
		r.settle()
	}
}

// awaitMoveEvent returns at the start or the completion of an automatic move, if the first fault causes one.
func (r *pairRun) awaitMoveEvent(completed bool) {
	r.check.takeMoveEvents()
	r.drive(2*sessionTimeout, func() bool {
		return slices.ContainsFunc(r.check.takeMoveEvents(), func(e moveEvent) bool { return e.completed == completed })
	})
}

func (r *pairRun) settle() {
	r.drive(time.Minute, func() bool { return r.rng.IntN(50) == 0 && r.unsettled() == "" })
	if why := r.unsettled(); why != "" {
		r.failf("invariant 15: %s", why)
	}
}

// tryToElect makes a node the leader, unless it is no replica or cannot be repaired. It may withdraw
// briefly in between, and the requests may go to a broker that is still starting.
func (r *pairRun) tryToElect(n *node) bool {
	const attempts = 10
	for range attempts {
		if r.failure() != "" || !r.electable(n) {
			return false
		}
		r.prefer(n)
		r.wait(time.Second)
		if r.leading() == n {
			return true
		}
	}
	r.failf("node %d is electable, but is not elected", n.id)
	return false
}

// electable waits until a node is an in-sync replica that has not withdrawn, and reports whether it has become one.
func (r *pairRun) electable(n *node) bool {
	ready := func() bool {
		_, p := r.partition()
		i := slices.Index(p.Replicas, n.id)
		return len(p.ISR) == len(p.Replicas) && len(p.AddingReplicas)+len(p.RemovingReplicas) == 0 && i >= 0 && p.Directories[i] != protocol.LostDir
	}
	r.drive(5*time.Second, ready)
	return ready()
}

func (r *pairRun) wait(d time.Duration) { r.drive(d, nil) }

// write sends values with acks=all, if there is a leader.
func (r *pairRun) write(count int) {
	for range count {
		r.sent++
		value := fmt.Sprintf("%03d%s", r.sent, strings.Repeat(".", 200))
		if f := r.produce(value, -1); f != nil {
			r.inFlight[value] = f
			r.drive(50*time.Millisecond, func() bool { _, over := f.landed(); return over })
		}
	}
}

// inflict lets a fault strike, and notes the values whose last intact copy it has taken.
func (r *pairRun) inflict(f pairFault, n *node) {
	r.tracef("fault: %s on node %d", f.name, n.id)
	before := r.intactValues()
	f.strike(r, n)
	after := r.intactValues()
	for value := range before {
		r.destroyed[value] = r.destroyed[value] || !after[value]
	}
}

func (r *pairRun) intactValues() map[string]bool {
	values := map[string]bool{}
	_, p := r.partition()
	for _, id := range p.Replicas {
		for _, b := range r.node(id).intactBatches(r.tp) {
			r.check.each(b.Batch, func(_ int64, value string) { values[value] = true })
		}
	}
	return values
}

// stopSomehow stops a broker that runs, cleanly or not.
func (r *pairRun) stopSomehow(n *node) {
	if !n.dead() && r.rng.IntN(2) == 0 {
		n.shutDown()
		r.drive(10*time.Second, n.dead)
	}
	n.kill(nil)
}

func (r *pairRun) linksOf(n *node) (links [][2]protocol.NodeID) {
	for _, other := range r.nodes {
		links = append(links, [2]protocol.NodeID{n.id, other.id}, [2]protocol.NodeID{other.id, n.id})
	}
	return links
}

// moveAway reassigns a broker's replica to a broker that has none, which may be the one that
// the first fault has moved it from.
func (r *pairRun) moveAway(n *node) {
	spare := r.startSpare()
	t, p := r.partition()
	replicas := slices.DeleteFunc([]int32{2, 3, 4, 5}, func(id int32) bool { return id == int32(n.id) })
	if !slices.Contains(p.Replicas, n.id) {
		replicas = []int32{2, 3, 4}
	}
	r.load.alterAssignmentsAt(spare, target{t, p}, replicas)
}

// startSpare returns broker 5, which no fault strikes, once it serves.
func (r *pairRun) startSpare() *node {
	spare := r.node(5)
	spare.start()
	r.until("the spare broker serves", func() bool { return spare.listens(protocol.BrokerListener) != 0 })
	return spare
}

func (r *pairRun) endFaults(n *node) {
	r.tracef("the faults of node %d end", n.id)
	r.net.setPaused(n.id, false)
	r.net.setCut(r.linksOf(n), false)
	r.net.reopen()
	n.freeSpace()
	n.skew.Store(0)
	n.start()
}

// unsettled says what keeps invariant 15 from holding. All brokers are back, so the partition
// must have a leader, which serves every acknowledged record that no fault has destroyed.
func (r *pairRun) unsettled() string {
	t, p := r.partition()
	leader := r.leading()
	if leader == nil {
		return "the partition has no leader: " + brief(p)
	}
	r.collectOutcomes()
	log := r.check.log(leader.id, t, 0)
	served, lost := r.readable(log), false
	for _, value := range r.acked {
		switch _, ok := served[value]; {
		case r.offsets[value] < r.deletedTo:
		case !ok && !r.destroyed[value]:
			return fmt.Sprintf("leader %d lacks the acknowledged record %.3s, of which the faults left an intact copy", leader.id, value)
		case !ok:
			lost = true
		}
	}
	// Followers and consumers stop at damage that no replica can repair, which the broker reports.
	if len(log.Damage()) > 0 && slices.Contains(slices.Collect(maps.Values(r.destroyed)), true) {
		return ""
	}
	if lost && p.UncleanEpoch == 0 {
		return "acknowledged records are lost, but no election counts as unclean"
	}
	for _, id := range p.Replicas {
		if !slices.Contains(p.ISR, id) || r.leo(id) != log.LEO() || r.highWatermark(leader.id) != log.LEO() {
			return fmt.Sprintf("replica %d has not caught up: %s", id, brief(p))
		}
	}
	return ""
}

// collectOutcomes notes the responses that the writes have got so far.
func (r *pairRun) collectOutcomes() {
	for _, value := range slices.Sorted(maps.Keys(r.inFlight)) {
		if r.outcome(value, r.inFlight[value]) != "not answered" {
			delete(r.inFlight, value)
		}
	}
}

// readable returns the offsets of the values that a log can serve.
func (r *pairRun) readable(log *storage.Log) map[string]int64 {
	values := map[string]int64{}
	for offset := log.LogStartOffset(); offset < log.LEO(); offset++ {
		slice, err := log.Read(offset, 1, log.LEO(), true)
		if err != nil {
			continue
		}
		data, _ := slice.Bytes()
		slice.Release()
		if b, _, err := batch.Next(data); err == nil && b.CheckCRC() == nil {
			r.check.each(b, func(offset int64, value string) { values[value] = offset })
		}
	}
	return values
}
