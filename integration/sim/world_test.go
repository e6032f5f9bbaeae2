package sim

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sort"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/protocol"
)

// world is one cluster in one bubble, under one seed.
type world struct {
	*driver
	clusterID string

	t    *testing.T
	seed uint64
	rng  *rand.Rand // the driver's
	mix  mix
	log  zerolog.Logger

	nodes []*node
	net   network
	quorum
	check   checks
	load    load
	tiers   *tiers   // nil unless mix.tiered
	backups *backups // nil unless mix.backup
	mirror  *mirror  // nil unless the cluster copies another

	// sickSince is when the cluster must have dealt with mix.sickness, or zero while the victim is healthy.
	sickSince time.Time

	afterStep func() // a script's own check; may be nil

	done   context.Context
	cancel context.CancelFunc
	ops    sync.WaitGroup // clients' operations
	actors []func()       // each ends one
}

// driver is the goroutine of run. It alone takes steps, for all clusters of a bubble; between two
// of them everything else is at rest.
type driver struct {
	worlds []*world
	began  time.Time
	events []event       // by time
	serial int           // of events, for those at one instant
	wake   chan struct{} // size 1: something was sent or proposed

	mu     sync.Mutex
	trace  []string
	hash   uint64
	failed string
}

// event is something that the driver will do.
type event struct {
	w      *world
	at     time.Time
	serial int
	what   string // for the trace; "" for what is not worth a line
	do     func()
}

// mix is what a seed's run is made of: which faults, and how much of them. A run
// in which everything happens all the time explores less than many that differ.
type mix struct {
	combined bool // nodes are controller and broker, or one of both
	brokers  int
	// controllers are one or three.
	controllers int
	faults      map[string]int // weights
	gap         time.Duration  // between two faults, on average
	slow        int            // of 100 messages, how many are slow
	stray       int            // of 1000, how many come when nobody waits for them any more
	victim      protocol.NodeID
	// roundTrip is the most that distance adds between two nodes. Scripts leave it at 0.
	roundTrip time.Duration
	// synced: every record of safe topics is synced before it counts
	// (flush.messages), so power may be cut at any broker, and at all.
	synced   bool
	during   time.Duration
	evidence bool
	// earlyFencing lets brokers ping each other, and the controller evict the silent ones.
	earlyFencing bool
	// transactions adds transactional clients, and compacts the topics that they write to.
	transactions bool
	// members adds a group whose members use the consumer protocol, the classic one, or both.
	members bool
	// shares adds a share group.
	shares bool
	// twoDirs gives each broker two log directories, between which replicas move.
	twoDirs bool
	// diskFaults lets a script damage and fill disks, and the brokers repair their logs.
	diskFaults bool
	// withoutELR formats the cluster without eligible leader replicas, as Kafka 3.9 has it.
	withoutELR bool
	// tiered gives the brokers a bucket, and tiers the topics of clients.
	tiered bool
	// backup takes recovery points, and leaves some topics untiered. It needs tiered and transactions.
	backup bool
	// mirrors makes the cluster copy the topics of another. It needs transactions.
	mirrors bool
	// balancer checks the balancer's moves. handsOff then keeps the load from reassigning partitions.
	balancer, handsOff bool
	// smallDisks gives the brokers volumes, of which one needs the balancer's relief.
	smallDisks bool
	// outages cuts the power of all nodes, after each log was written back at another moment. It needs
	// transactions and shares. With synced, only the topics of clients have flush.messages.
	outages bool
	// sickness is a fault of the victim that lasts for the whole run. It needs earlyFencing.
	sickness sickness
	// racks holds each broker's rack, or is nil.
	racks map[protocol.NodeID]string
}

func newMix(rng *rand.Rand) mix {
	m := mix{
		combined: rng.IntN(3) == 0, brokers: 3 + rng.IntN(2), controllers: 3, faults: map[string]int{},
		gap:  time.Duration(200+rng.IntN(1500)) * time.Millisecond,
		slow: rng.IntN(15), stray: max(0, rng.IntN(12)-4),
		during:   time.Duration(20+rng.IntN(25)) * time.Second,
		evidence: rng.IntN(4) > 0,
	}
	if rng.IntN(5) == 0 {
		m.controllers = 1
	}
	for _, fault := range faultNames() {
		if rng.IntN(3) > 0 {
			m.faults[fault] = 1 + rng.IntN(8)
		}
	}
	// Who ends uncleanly is taken for one that may have lost records. With both in
	// one run there may be nobody left who has not (KIP-966).
	switch {
	case rng.IntN(2) == 0:
		delete(m.faults, "power cut")
	case m.faults["power cut"] > 0 && rng.IntN(3) == 0:
		m.synced = true
	case m.faults["power cut"] > 0:
		delete(m.faults, "kill")
		delete(m.faults, "kill all")
	}
	if !m.synced {
		delete(m.faults, "blackout")
	}
	m.roundTrip = drawRoundTrip(rng)
	return m
}

// losesRecords reports whether even safe topics lose acknowledged records.
func (m *mix) losesRecords() bool { return m.outages && !m.synced }

// calm lowers the rates of faults. A transaction or a rebalance takes dozens of messages, so few would end at the usual ones.
func (m *mix) calm() { m.gap, m.slow, m.stray = 2*m.gap, m.slow/3, (m.stray+1)/2 }

// outcome is what came of a run.
type outcome struct {
	failed string // "" where nothing is wrong
	hash   uint64 // of all that happened
	trace  []string
	counts counts
}

// counts are how often something happened without which a run proves little.
type counts struct {
	steps, offices, skipped, restored, leaders, evictions, acknowledged, commits int

	committed, aborted int // transactions
	// Partitions that went from one member to another, by the protocol of the new owner.
	consumerHandovers, classicHandovers int
	// Handovers between the protocols, static members that returned, and stale commits.
	mixedHandovers, staticReturns, staleCommits int
	// Records whose acceptance by a share consumer was confirmed, and records that one got again.
	shareAccepted, redelivered int
	// Completed moves between log directories, and what dynamic configs had changed at the end.
	dirMoves, cordonedDirs, reconfiguredLogs int
	// Replicas that were compacted at the end.
	compactedLedgers, compactedOffsets, compactedStates int
	// Segments in manifests, looks at replicas that rely on them, and partitions whose log start has risen.
	uploaded, offloaded, trimmed int
	// backup counts the backupEvents.
	backup map[backupEvent]int
	// Records that a mirror has copied, group offsets likewise, partitions that it has stopped or whose log
	// start it has raised, and transactions that a failover has aborted.
	copied, copiedOffsets, stoppedCopies, trimmedCopies, abortedCopies int
	// mirrored counts the mirrorEvents.
	mirrored map[mirrorEvent]int
	// Acknowledged records that outages have taken, producer IDs that were replaced, and members that were removed.
	lostRecords, replacedProducers, removedMembers int
	// moves counts what has happened to the balancer.
	moves map[moveCount]int
}

func (c *counts) add(o counts) {
	for event, n := range o.backup {
		c.note(event, n)
	}
	for what, n := range o.moves {
		c.addMoves(what, n)
	}
	for event, n := range o.mirrored {
		if c.mirrored == nil {
			c.mirrored = map[mirrorEvent]int{}
		}
		c.mirrored[event] += n
	}
	c.lostRecords += o.lostRecords
	c.replacedProducers += o.replacedProducers
	c.removedMembers += o.removedMembers
	c.copied += o.copied
	c.copiedOffsets += o.copiedOffsets
	c.stoppedCopies += o.stoppedCopies
	c.trimmedCopies += o.trimmedCopies
	c.abortedCopies += o.abortedCopies
	c.commits += o.commits
	c.committed += o.committed
	c.aborted += o.aborted
	c.consumerHandovers += o.consumerHandovers
	c.classicHandovers += o.classicHandovers
	c.mixedHandovers += o.mixedHandovers
	c.staticReturns += o.staticReturns
	c.staleCommits += o.staleCommits
	c.shareAccepted += o.shareAccepted
	c.redelivered += o.redelivered
	c.dirMoves += o.dirMoves
	c.cordonedDirs += o.cordonedDirs
	c.reconfiguredLogs += o.reconfiguredLogs
	c.compactedLedgers += o.compactedLedgers
	c.compactedOffsets += o.compactedOffsets
	c.compactedStates += o.compactedStates
	c.uploaded += o.uploaded
	c.offloaded += o.offloaded
	c.trimmed += o.trimmed
	c.steps += o.steps
	c.offices += o.offices
	c.skipped += o.skipped
	c.restored += o.restored
	c.leaders += o.leaders
	c.evictions += o.evictions
	c.acknowledged += o.acknowledged
}

// simulate runs one seed.
func simulate(t *testing.T, seed uint64, log bool) (out outcome) {
	synctest.Test(t, func(t *testing.T) {
		rng := rand.New(rand.NewPCG(seed, 0))
		if seed >= firstMirrorSeed && seed < firstBalancerSeed {
			w := newMirror(t, seed, rng, log).run()
			out = outcome{failed: w.failed, hash: w.hash, trace: w.trace, counts: w.check.counts}
			return
		}
		if seed >= firstOutageSeed && seed < firstSickSeed {
			w := newOutages(t, seed, rng, log).run()
			out = outcome{failed: w.failed, hash: w.hash, trace: w.trace, counts: w.check.counts}
			return
		}
		m := newMix(rng)
		// A rebalance does not fit into the small segments of a compacted __consumer_offsets.
		m.members = *allMembers || !*allTransactions && seed%transactionsEvery == membersSeed
		m.transactions = !m.members && (*allTransactions || seed%transactionsEvery == 0)
		m.shares = *allShares || !m.members && !m.transactions && seed%transactionsEvery == sharesSeed
		m.twoDirs = seed%twoDirsOf < 2
		m.earlyFencing = seed%earlyFencingEvery == 0
		switch {
		case seed >= firstSickSeed:
			m.addSickness(seed)
		case seed >= firstBalancerSeed:
			m.addBalancer(rng)
			m.smallDisks = seed%smallDisksOf < 2
		case seed >= firstBackupSeed:
			m.addTiering(rng)
			m.backup, m.transactions = true, true
		case seed >= firstTieredSeed:
			m.addTiering(rng)
		}
		if m.transactions || m.members || m.shares {
			m.calm()
		}
		w := newWorld(t, seed, rng, m, log)
		w.run()
		out = outcome{failed: w.failed, hash: w.hash, trace: w.trace, counts: w.check.counts}
	})
	return out
}

func newWorld(t *testing.T, seed uint64, rng *rand.Rand, m mix, log bool) *world {
	d := &driver{began: time.Now(), wake: make(chan struct{}, 1), hash: 14695981039346656037}
	return d.addWorld(t, seed, rng, m, log)
}

func (d *driver) addWorld(t *testing.T, seed uint64, rng *rand.Rand, m mix, log bool) *world {
	w := &world{driver: d, clusterID: "sim", t: t, seed: seed, rng: rng, mix: m, log: zerolog.Nop()}
	if m.mirrors {
		w.clusterID = "target"
	}
	d.worlds = append(d.worlds, w)
	w.done, w.cancel = context.WithCancel(context.Background())
	if log {
		w.log = zerolog.New(logWriter{w})
	}
	w.net = network{
		w: w, conns: map[*conn]struct{}{}, cut: map[[2]protocol.NodeID]bool{}, paused: map[protocol.NodeID]bool{},
	}
	w.check.init(w)
	w.load = load{w: w, producers: map[key]*idempotent{}, consumers: map[key]*consumer{}, ids: map[int64]bool{}}
	w.load.ledger = ledger{w: w, byValue: map[string]*write{}}
	w.makeNodes()
	w.placeNodes()
	if m.tiered {
		w.tiers = newTiers(w)
	}
	if m.backup {
		w.backups = newBackups(w)
	}
	return w
}

// logWriter has the product's log among the lines of the trace.
type logWriter struct{ w *world }

func (l logWriter) Write(p []byte) (int, error) {
	l.w.mu.Lock()
	defer l.w.mu.Unlock()
	l.w.trace = append(l.w.trace, fmt.Sprintf("%12v   %s%s", time.Since(l.w.began), l.w.label(), strings.TrimSpace(string(p))))
	return len(p), nil
}

// inMirrorRun reports whether the cluster is the source or the target of a mirror.
func (w *world) inMirrorRun() bool { return len(w.worlds) > 1 }

// label tells the lines of a mirror's target from those of its source.
func (w *world) label() string {
	if w.mix.mirrors {
		return "target: "
	}
	return ""
}

// tracef adds a line to what happened, from which a replay is told to be one.
func (w *world) tracef(format string, args ...any) {
	line := fmt.Sprintf("%12v %s%s", time.Since(w.began), w.label(), fmt.Sprintf(format, args...))
	w.mu.Lock()
	defer w.mu.Unlock()
	w.trace = append(w.trace, line)
	for i := range len(line) {
		w.hash = (w.hash ^ uint64(line[i])) * 1099511628211
	}
}

// failf ends the run at the next step. The first failure counts.
func (w *world) failf(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.failed == "" {
		w.failed = fmt.Sprintf("at %v: %s%s", time.Since(w.began), w.label(), fmt.Sprintf(format, args...))
	}
	w.ring()
}

func (w *world) failure() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.failed
}

func (w *world) ring() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// after has the driver do something later.
func (w *world) after(d time.Duration, what string, do func()) {
	w.serial++
	e := event{w: w, at: time.Now().Add(d), serial: w.serial, what: what, do: do}
	i := sort.Search(len(w.events), func(i int) bool { return w.events[i].at.After(e.at) })
	w.events = slices.Insert(w.events, i, e)
}

// between is a duration drawn from a range. Nanoseconds count: that two things
// happen at one instant is rare.
func (w *world) between(least, most time.Duration) time.Duration {
	return least + time.Duration(w.rng.Int64N(int64(most-least)))
}

// run is the life of a cluster: it starts, lives through faults, is left alone,
// and has to be whole again.
func (w *world) run() {
	defer w.end()
	w.boot()
	if w.mix.balancer {
		w.startBalancer()
	}
	w.drive(2*time.Second, nil)
	w.after(0, "", w.fault)
	w.load.start()
	if w.mix.sickness != "" {
		w.sufferSickness()
	} else {
		w.drive(w.mix.during, nil)
	}
	w.load.stop()
	w.heal()
	w.checkHealed()
}

// boot starts the nodes, and has the first topics created.
func (w *world) boot() {
	w.tracef("seed %d: %+v", w.seed, w.mix)
	for _, n := range w.nodes {
		w.after(w.between(0, 50*time.Millisecond), "", func() { n.start() })
	}
	w.startQuorum()
	w.load.begin()
}

// checkHealed waits for a cluster without faults and load to be whole, and compares everything.
func (w *world) checkHealed() {
	if w.mix.balancer {
		w.awaitRepairs()
		w.awaitWhole()
		w.awaitRest()
	}
	w.awaitWhole()
	if !w.mix.mirrors { // a target's checks compare its records with the source's
		w.catchUpUnderLoad()
		w.awaitWhole()
	}
	if w.mix.transactions {
		w.load.ledger.awaitClosed()
	}
	if w.mix.members {
		w.load.team.awaitSettled()
	}
	if w.mix.shares {
		w.load.queue.awaitDrained()
	}
	if w.mix.tiered {
		w.tiers.awaitSettled()
	}
	if w.failure() != "" {
		return
	}
	w.check.final()
	w.load.finalOffsets()
	if w.mix.tiered {
		w.tiers.checkReaders()
	}
	if w.mix.transactions {
		w.load.ledger.checkReaders()
	}
	if w.mix.backup {
		w.backups.awaitSettled()
		w.backups.restoreOne()
	}
}

func (w *world) awaitWhole() {
	w.drive(5*time.Minute, w.check.whole)
	if why := w.check.missing(); why != "" {
		w.failf("five minutes after the last fault the cluster is not whole: %s", why)
	}
}

// drive takes steps for a time, or until something holds.
func (w *world) drive(d time.Duration, until func() bool) {
	end := time.Now().Add(d)
	for w.failure() == "" {
		w.collectAll()
		next := end
		if len(w.events) > 0 && w.events[0].at.Before(end) {
			next = w.events[0].at
		}
		if wait := time.Until(next); wait > 0 {
			timer := time.NewTimer(wait)
			select {
			case <-timer.C:
			case <-w.wake:
				timer.Stop()
				continue
			}
			w.collectAll() // timers of others at the same instant
		}
		if len(w.events) == 0 || w.events[0].at.After(time.Now()) {
			if time.Now().Before(end) {
				continue
			}
			return
		}
		e := w.events[0]
		w.events = w.events[1:]
		if e.what != "" {
			e.w.tracef("%s", e.what)
		}
		e.do()
		e.w.check.steps++
		synctest.Wait()
		e.w.check.step()
		if e.w.afterStep != nil {
			e.w.afterStep()
		}
		if until != nil && until() {
			return
		}
	}
}

// collectAll waits until everything is at rest, and schedules what was sent and proposed.
func (d *driver) collectAll() {
	synctest.Wait()
	for _, w := range d.worlds {
		w.net.collect()
		w.collectProposals()
	}
}

// end stops everything, so that the bubble can end.
func (w *world) end() {
	w.cancel()
	for _, stop := range w.actors {
		stop()
	}
	for _, n := range w.nodes {
		n.kill(nil)
	}
	w.net.close()
	w.ops.Wait()
}

func (w *world) makeNodes() {
	controllers := w.mix.controllers
	n := max(controllers, w.mix.brokers)
	if !w.mix.combined {
		n = controllers + w.mix.brokers
	}
	for i := range n {
		node := newNode(w, protocol.NodeID(i+1))
		node.controller = i < controllers
		node.broker = i >= controllers
		if w.mix.combined {
			node.broker = i < w.mix.brokers
		}
		w.nodes = append(w.nodes, node)
	}
	brokers := w.brokers()
	w.mix.victim = brokers[w.rng.IntN(len(brokers))].id
}

func (w *world) node(id protocol.NodeID) *node { return w.nodes[id-1] }

func (w *world) brokers() []*node {
	return slices.DeleteFunc(slices.Clone(w.nodes), func(n *node) bool { return !n.broker })
}

// present returns the nodes that are not permanently lost.
func (w *world) present() []*node {
	return slices.DeleteFunc(slices.Clone(w.nodes), func(n *node) bool { return n.gone })
}

func (w *world) controllers() []*node {
	return slices.DeleteFunc(slices.Clone(w.nodes), func(n *node) bool { return !n.controller })
}

// pick draws a name by weights.
func pick(rng *rand.Rand, weights map[string]int) string {
	names := make([]string, 0, len(weights))
	total := 0
	for name, weight := range weights {
		names = append(names, name)
		total += weight
	}
	slices.SortFunc(names, func(a, b string) int { return cmp.Compare(a, b) })
	if total == 0 {
		return ""
	}
	at := rng.IntN(total)
	for _, name := range names {
		if at -= weights[name]; at < 0 {
			return name
		}
	}
	return ""
}
