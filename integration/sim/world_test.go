package sim

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/protocol"
)

// world is one cluster in one bubble, under one seed.
type world struct {
	*clusterDriver
	clusterID string

	seed uint64
	mix  mix
	log  zerolog.Logger

	nodes []*node
	net   network
	quorum
	check    checks
	load     load
	tiers    *tiers    // nil unless mix.tiered
	backups  *backups  // nil unless mix.backup
	remedies *remedies // nil unless mix.remedies
	mirror   *mirror   // nil unless the cluster copies another

	// sickSince is when the cluster must have dealt with mix.sickness, or zero while the victim is healthy.
	sickSince time.Time

	afterStep func() // a script's own check; may be nil
	// observeAppend, if set, is called before each write to a segment, and its result after the write.
	observeAppend func(l *life, path string, data []byte) (end func())

	done   context.Context
	cancel context.CancelFunc
	ops    sync.WaitGroup // clients' operations
	actors []func()       // each ends one
}

// addWorld adds a cluster to the bubble. Its seed decides the IDs of its topics, and some of its settings.
func (d *driver) addWorld(seed uint64, m mix) *world {
	w := &world{clusterID: "sim", seed: seed, mix: m}
	w.clusterDriver = &clusterDriver{driver: d, afterEvent: w.checkStep}
	w.log = zerolog.New(w.clusterDriver)
	if m.mirrors {
		w.clusterID, w.label = "target", "target: "
	}
	d.worlds, d.counted = append(d.worlds, w), &w.check.counts
	w.done, w.cancel = context.WithCancel(context.Background())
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
		w.observeAppend = w.tiers.noteAppend
	}
	if m.backup {
		w.backups = newBackups(w)
	}
	return w
}

// inMirrorRun reports whether the cluster is the source or the target of a mirror.
func (w *world) inMirrorRun() bool { return len(w.worlds) > 1 }

func (w *world) checkStep() {
	w.check.steps++
	if w.interruptions.asleep > 0 {
		w.check.observeCompacted() // The other checks compare the results of complete operations.
		return
	}
	w.check.step()
	if w.afterStep != nil {
		w.afterStep()
	}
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
	w.startFaults(0)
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
	w.inOwnStream(w.startQuorum)
	w.load.begin()
}

// checkHealed waits for a cluster without faults and load to be whole, and compares everything.
func (w *world) checkHealed() {
	if w.mix.smallDisks {
		w.growFullVolumes()
	}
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

// end stops everything, so that the bubble can end.
func (w *world) end() {
	w.interruptions.end()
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

func oneOf[T any](rng *rand.Rand, choices ...T) T { return choices[rng.IntN(len(choices))] }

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
