package storage

import (
	"slices"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/storage/internal/damage"
)

// Only recovery knows that a segment that ends early may not have been synced. After the next flush, its gap
// would pass for compaction. So sidefile.Damage also lists the suspected gaps at the ends of closed segments, until
// a repair has settled them.

// suspectEndLocked leaves it to a repair to tell why a segment ends below the next one's base
// offset. Kafka's cleaner leaves such gaps, and without indexes and a recovery point they look
// like writes that a power loss has taken.
func (l *Log) suspectEndLocked(s *segment.Segment, next int64) {
	gap := damage.Range{From: s.Next, To: next, Start: s.Size, End: s.Size, Reason: "batches are missing", Suspected: true}
	l.setDamageLocked(s, findings{ranges: append(slices.Clone(l.damage.ranges[s]), gap)})
}

// suspectedEndsLocked returns the suspected gaps at the ends of the closed segments.
func (l *Log) suspectedEndsLocked() []damage.Range {
	return slices.DeleteFunc(l.damageLocked(), func(r damage.Range) bool { return !r.Suspected || l.segmentBeforeLocked(r) == nil })
}

// segmentBeforeLocked returns the closed segment at whose end a gap is, or nil.
func (l *Log) segmentBeforeLocked(gap damage.Range) *segment.Segment {
	i := l.segmentIndexLocked(gap.From)
	if i < 0 || i == len(l.segments)-1 || l.segments[i].Size != gap.Start || l.segments[i+1].Base != gap.To {
		return nil
	}
	return l.segments[i]
}

// restoreSuspectedEndsLocked suspects the listed gaps again, unless their segments have changed.
func (l *Log) restoreSuspectedEndsLocked() {
	for _, gap := range l.damage.savedEnds {
		l.opts.health.add(l) // It also removes an outdated gap from the file.
		if s := l.segmentBeforeLocked(gap); s != nil && !listsGap(l.damage.ranges[s], gap) {
			l.setDamageLocked(s, findings{ranges: append(slices.Clone(l.damage.ranges[s]), gap)})
		}
	}
}

// saveSuspectedEnds lists the gaps that recovery has suspected, before anything flushes the log. If the volume is
// full, the inspections try again.
func (l *Log) saveSuspectedEnds() error {
	l.syncing.Lock()
	defer l.syncing.Unlock()
	l.mu.Lock()
	ends, confirmed := l.suspectedEndsLocked(), l.damage.saved
	l.mu.Unlock()
	if len(ends) == 0 {
		return nil
	}
	// Damage that this recovery has confirmed is listed only after a flush, because a start takes it as synced.
	if err := l.writeDamage(confirmed, false); !isFull(err) {
		return err
	}
	return nil
}
