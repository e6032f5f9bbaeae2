package storage

import (
	"slices"
	"time"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/storage/internal/damage"
	"github.com/klamm/klamm/storage/vfs"
)

// Only recovery knows that a segment that ends early may not have been synced. After the next flush, a scan
// of a compacted log would take the gap for harmless. So the log remembers such gaps, also across restarts,
// until another replica has answered for them.

// maxAnswerWait limits how long absent replicas hold up compaction, directory moves and read_committed fetches.
const maxAnswerWait = time.Hour

// suspectedEnds is guarded by Log.mu. Its slices are never modified in place.
type suspectedEnds struct {
	gaps  []damage.Range
	saved []damage.Range // the content of sidefile.SuspectedGaps
	// unanswered are the gaps for which a repair has asked in vain. They stay suspected, but readers skip them.
	// Otherwise replicas with the same gap could never answer each other.
	unanswered []damage.Range
	giveUpAt   time.Time
}

// suspectedGap describes a segment that ends below the next one's base offset. Kafka's cleaner leaves such gaps, and
// without indexes and a recovery point they look like writes that a power loss has taken.
func suspectedGap(s *segment.Segment, next int64) damage.Range {
	return damage.Range{From: s.Next, To: next, Start: s.Size, End: s.Size, Reason: "batches are missing", Suspected: true}
}

// suspectEndLocked leaves it to a repair to tell why a segment is followed by a gap.
func (l *Log) suspectEndLocked(s *segment.Segment, gap damage.Range) {
	l.setDamageLocked(s, findings{ranges: append(slices.Clone(l.damage.ranges[s]), gap)})
}

// rememberSuspectedEndLocked is suspectEndLocked for a gap that no later scan would suspect.
func (l *Log) rememberSuspectedEndLocked(s *segment.Segment, gap damage.Range) {
	l.suspectEndLocked(s, gap)
	l.forgetSuspectedEndLocked(gap)
	l.damage.ends.gaps = append(l.damage.ends.gaps, gap)
}

func (l *Log) forgetSuspectedEndLocked(gap damage.Range) {
	ends := &l.damage.ends
	ends.gaps = slices.DeleteFunc(slices.Clone(ends.gaps), func(other damage.Range) bool { return other.To == gap.To })
}

// segmentBeforeLocked returns the closed segment at whose end a gap is, or nil.
func (l *Log) segmentBeforeLocked(gap damage.Range) *segment.Segment {
	i := l.segmentIndexLocked(gap.From)
	if i < 0 || i == len(l.segments)-1 || l.segments[i].Size != gap.Start || l.segments[i+1].Base != gap.To {
		return nil
	}
	return l.segments[i]
}

// pruneSuspectedEndsLocked forgets the gaps whose segments have changed, or for which no replica could answer.
func (l *Log) pruneSuspectedEndsLocked() {
	ends := &l.damage.ends
	ends.gaps = slices.DeleteFunc(slices.Clone(ends.gaps), func(gap damage.Range) bool {
		return l.damage.onlyReplica || l.segmentBeforeLocked(gap) == nil
	})
}

// restoreSuspectedEndsLocked suspects the gaps that an earlier process has saved. The producer state must be loaded.
func (l *Log) restoreSuspectedEndsLocked() {
	l.pruneSuspectedEndsLocked()
	for _, gap := range l.damage.ends.gaps {
		if s := l.segmentBeforeLocked(gap); !listsGap(l.damage.ranges[s], gap) {
			l.suspectEndLocked(s, gap)
		}
	}
	// The start has not read all segments in which a transaction may have begun.
	if len(l.damage.ends.gaps) > 0 && l.producers.HasTransactions() {
		l.damage.transactional = true
	}
	if len(l.damage.ends.saved) > 0 {
		l.opts.health.add(l) // The inspections remove an outdated file.
	}
}

// awaitsAnswerLocked reports whether a range for which no replica has answered stays suspected.
func (l *Log) awaitsAnswerLocked(r damage.Range, cause error) bool {
	ends := &l.damage.ends
	// A log grows while its cleaner waits. Every replica copies that growth, and whichever leads next would apply
	// retention by size and delete current keys.
	cleanerCannotWait := l.cfg.Compaction.Enabled && l.cfg.RetentionBytes >= 0
	if cleanerCannotWait || !listsGap(ends.gaps, r) {
		return false
	}
	if ends.giveUpAt.IsZero() {
		ends.giveUpAt = l.now().Add(maxAnswerWait)
	}
	if !listsGap(ends.unanswered, r) {
		l.log.Warn().Err(cause).Str("path", l.path).Int64("from", r.From).Int64("to", r.To).Str("reason", r.Reason).
			Msg("log may be damaged; start the brokers of all other replicas, " +
				"or compaction, directory moves and reads of transactions wait for an hour")
		ends.unanswered = append(slices.Clip(ends.unanswered), r)
	}
	return l.now().Before(ends.giveUpAt)
}

// postponesCleaningLocked reports whether the cleaner must wait for a gap's answer. The missing batches
// could have values that a later tombstone deletes, or the marker of an aborted transaction.
func (l *Log) postponesCleaningLocked() bool {
	ends := &l.damage.ends
	return len(ends.gaps) > 0 && slices.ContainsFunc(l.damageLocked(), ends.remembers)
}

// remembers reports whether a range is one of the gaps, and no repair has confirmed it as damage.
func (e suspectedEnds) remembers(r damage.Range) bool { return r.Suspected && listsGap(e.gaps, r) }

// isSkipped reports whether readers skip a range that is still suspected.
func (e suspectedEnds) isSkipped(r damage.Range) bool {
	return e.remembers(r) && listsGap(e.unanswered, r)
}

// readSuspectedEnds is called before the segments are loaded.
func (l *Log) readSuspectedEnds(entries []vfs.Entry) (err error) {
	ends := &l.damage.ends
	ends.saved, err = l.readRanges(sidefile.SuspectedGaps, entries)
	for i := range ends.saved {
		ends.saved[i].Suspected = true // The file does not store that field.
	}
	ends.gaps = ends.saved
	return err
}

// saveSuspectedEnds writes sidefile.SuspectedGaps, if it differs. On a full volume, the inspections try again.
func (l *Log) saveSuspectedEnds() error {
	l.syncing.Lock()
	defer l.syncing.Unlock()
	l.mu.Lock()
	l.pruneSuspectedEndsLocked()
	gaps, saved := l.damage.ends.gaps, l.damage.ends.saved
	l.mu.Unlock()
	if len(gaps)+len(saved) == 0 {
		return nil
	}
	if err := l.writeRanges(sidefile.SuspectedGaps, &l.damage.ends.saved, gaps); !isFull(err) {
		return err
	}
	return nil
}
