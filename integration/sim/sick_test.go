package sim

import (
	"slices"
	"time"

	"github.com/klamm/klamm/integration/internal/seeded"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
)

// sickness is a way in which a broker is half alive.
type sickness string

const (
	oneSlowDisk  sickness = "one slow disk"
	allSlowDisks sickness = "all disks are slow"
	unreachable  sickness = "its peers cannot reach it"
	oneBadLink   sickness = "one peer cannot reach it"
	badWitness   sickness = "it reaches no peer"
)

var sicknesses = []sickness{oneSlowDisk, unreachable, allSlowDisks, oneBadLink, badWitness}

const (
	// settlingTime covers the first evidence, and a peer that has never responded.
	settlingTime = 20 * time.Second
	// sickFor is longer than the first hold of any eviction.
	sickFor = settlingTime + 40*time.Second
)

// addSickness leaves the usual faults to every other round of the sicknesses, because each of them may end an eviction.
func (m *mix) addSickness(seed uint64) {
	kinds := uint64(len(sicknesses))
	m.sickness, m.earlyFencing, m.evidence = sicknesses[seed%kinds], true, true
	if !seeded.IsExact && (m.sickness == oneSlowDisk || m.sickness == allSlowDisks) {
		m.sickness = unreachable // On the stock runtime, a write that hangs would stop the clock.
	}
	if seed/kinds%2 == 0 {
		m.faults, m.slow, m.stray, m.handsOff = nil, 0, 0, true
	}
}

func (m *mix) hasOnlySickness() bool { return m.sickness != "" && m.faults == nil }

// sufferSickness returns when the sickness has ended.
func (w *world) sufferSickness() {
	w.observeAppend = timeHangingAppend
	w.drive(8*time.Second, nil) // Only a broker whose heartbeats have been steady is evicted as unreachable.
	victim, links := w.mix.victim, map[[2]protocol.NodeID]bool{}
	w.tracef("node %d is sick: %s", victim, w.mix.sickness)
	w.sickSince = time.Now().Add(settlingTime)
	for _, n := range w.brokers() {
		switch kind := w.mix.sickness; {
		case kind == allSlowDisks, kind == oneSlowDisk && n.id == victim:
			w.after(w.between(0, 3*time.Second), "", n.hangDisk)
		case n.id == victim:
		case kind == unreachable, kind == oneBadLink && len(links) == 0:
			links[[2]protocol.NodeID{n.id, victim}] = true
		case kind == badWitness:
			links[[2]protocol.NodeID{victim, n.id}] = true
		}
	}
	w.net.setFirewalled(links)
	w.drive(sickFor, nil)
	if w.mix.hasOnlySickness() && (w.mix.sickness == oneSlowDisk || w.mix.sickness == unreachable) {
		w.checkVictimIsReplaced()
	}
	w.sickSince = time.Time{}
	w.net.setFirewalled(nil)
}

func (n *network) setFirewalled(links map[[2]protocol.NodeID]bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.firewalled = links
}

// hangDisk lets all writes hang, and again after a short relief.
func (n *node) hangDisk() {
	w := n.w
	if w.sickSince.IsZero() {
		return
	}
	duration := w.between(6*time.Second, 12*time.Second)
	n.hangFor(duration)
	w.after(duration+w.between(500*time.Millisecond, 3*time.Second), "", n.hangDisk)
}

// hangFor blocks the node's writes. The driver may be waiting for their locks, so a timer ends the hang.
func (n *node) hangFor(duration time.Duration) {
	if n.hang != nil {
		return
	}
	n.w.tracef("the writes of node %d hang for %v", n.id, duration)
	n.hang = make(chan struct{})
	time.AfterFunc(duration, func() {
		close(n.hang)
		n.hang = nil
	})
}

// checkSickness checks that only the right broker is evicted, and that its eviction lasts.
func (w *world) checkSickness(r *record.PartitionChange, img *metadata.Image) {
	if !w.mix.hasOnlySickness() || w.sickSince.IsZero() {
		return
	}
	victim, cause := w.mix.victim, record.CauseOf(r)
	isGuilty := w.mix.sickness == oneSlowDisk || w.mix.sickness == unreachable
	evicted := evictedBy(cause)
	if evicted != protocol.NoNode && (!isGuilty || evicted != victim) && !w.isEvictionExcused(evicted) {
		w.failf("the wrong broker is evicted, because node %d has %q: %s", victim, w.mix.sickness, cause)
	}
	topic, ok := img.TopicByID(r.TopicID)
	if !ok || !isGuilty || !safe(topic.Name) || time.Now().Before(w.sickSince) {
		return
	}
	if p, ok := topic.Partition(r.PartitionID); ok && len(p.ISR) >= 2 && !slices.Contains(p.ISR, victim) && slices.Contains(r.ISR, victim) {
		w.failf("the eviction does not last: node %d returns to %s-%d, which has %s", victim, topic.Name, p.ID, brief(p))
	}
}

func timeHangingAppend(l *life, _ string, _ []byte) (end func()) {
	if l.n.hang == nil {
		return func() {}
	}
	return l.hangingAppends.begin()
}

// isEvictionExcused reports whether a broker's disk is clearly slower than a peer's, or was so within the hold of its
// eviction. The controller repeats an eviction during the hold, whatever the peers have noticed since.
func (w *world) isEvictionExcused(id protocol.NodeID) bool {
	const holdOfHangingDisk = 30 * time.Second
	n := w.node(id)
	if w.hasPeerThatHardlyHung(id) {
		n.excusedUntil = time.Now().Add(holdOfHangingDisk)
	}
	return time.Now().Before(n.excusedUntil)
}

// hasPeerThatHardlyHung reports whether all disks are slow, but another broker has had too little to append to notice that.
// Its disk is then clearly faster by all evidence.
func (w *world) hasPeerThatHardlyHung(id protocol.NodeID) bool {
	const clearlyFaster, reportingTime = 4, 750 * time.Millisecond
	return w.mix.sickness == allSlowDisks && slices.ContainsFunc(w.brokers(), func(n *node) bool {
		return n.id != id && n.running().hangingAppends.total() < w.node(id).running().hanging.total()/clearlyFaster+reportingTime
	})
}

func (w *world) checkVictimIsReplaced() {
	for topic := range w.check.newestImage().Topics() {
		for p := range topic.Partitions() {
			isStalled := p.Leader == w.mix.victim || len(p.ISR) < 2
			if safe(topic.Name) && isStalled && !w.victimHasBacklog(topic, p) {
				w.failf("a sick broker stalls %s-%d: %s", topic.Name, p.ID, brief(p))
			}
		}
	}
}

// victimHasBacklog reports whether the victim is alone in an ISR, and every eligible leader replica lacks a record that
// a producer has seen acknowledged. The victim must then keep the partition (invariant 31).
func (w *world) victimHasBacklog(topic *metadata.Topic, p *metadata.Partition) bool {
	if !slices.Equal(p.ISR, []protocol.NodeID{w.mix.victim}) || len(p.ELR) == 0 {
		return false
	}
	acknowledged := w.check.end(key{topic.ID, p.ID})
	return !slices.ContainsFunc(p.ELR, func(id protocol.NodeID) bool {
		log := w.check.log(id, topic, p.ID)
		return log == nil || log.LEO() >= acknowledged
	})
}
