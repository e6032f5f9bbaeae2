package storage

import (
	"encoding/json"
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

// maxAnswerWait limits how long absent replicas keep a log from being compacted or moved.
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

// suspectEndLocked leaves it to a repair to tell why a segment ends below the next one's base
// offset. Kafka's cleaner leaves such gaps, and without indexes and a recovery point they look
// like writes that a power loss has taken.
func (l *Log) suspectEndLocked(s *segment.Segment, next int64) damage.Range {
	gap := damage.Range{From: s.Next, To: next, Start: s.Size, End: s.Size, Reason: "batches are missing", Suspected: true}
	l.setDamageLocked(s, findings{ranges: append(slices.Clone(l.damage.ranges[s]), gap)})
	return gap
}

func (l *Log) rememberSuspectedEndLocked(gap damage.Range) {
	l.forgetSuspectedEndLocked(gap)
	gap.Suspected = false // as it is read from the file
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

// suspectedEndsLocked returns the gaps that still need an answer. It forgets those whose segments have changed.
func (l *Log) suspectedEndsLocked() []damage.Range {
	ends := &l.damage.ends
	ends.gaps = slices.DeleteFunc(slices.Clone(ends.gaps), func(gap damage.Range) bool {
		return l.damage.onlyReplica || l.segmentBeforeLocked(gap) == nil
	})
	return ends.gaps
}

// restoreSuspectedEndsLocked suspects the gaps that an earlier process has saved.
func (l *Log) restoreSuspectedEndsLocked() {
	for _, gap := range l.suspectedEndsLocked() {
		if s := l.segmentBeforeLocked(gap); !listsGap(l.damage.ranges[s], gap) {
			gap.Suspected = true
			l.setDamageLocked(s, findings{ranges: append(slices.Clone(l.damage.ranges[s]), gap)})
		}
	}
	if len(l.damage.ends.saved) > 0 {
		l.opts.health.add(l) // The inspections remove an outdated file.
	}
}

// awaitsAnswerLocked reports whether a range for which no replica has answered stays suspected.
func (l *Log) awaitsAnswerLocked(r damage.Range, cause error) bool {
	ends := &l.damage.ends
	// A log grows while its cleaner waits, and retention by size would then delete current keys.
	cleanerCannotWait := l.cfg.Compaction.Enabled && l.cfg.RetentionBytes >= 0
	if cleanerCannotWait || !listsGap(ends.gaps, r) {
		return false
	}
	if ends.giveUpAt.IsZero() {
		ends.giveUpAt = l.now().Add(maxAnswerWait)
	}
	if !listsGap(ends.unanswered, r) {
		l.warnUnconfirmedLocked(r, cause)
		ends.unanswered = append(slices.Clip(ends.unanswered), r)
	}
	return l.now().Before(ends.giveUpAt)
}

// isSkipped reports whether readers skip a range that is still suspected.
func (e suspectedEnds) isSkipped(r damage.Range) bool {
	return r.Suspected && listsGap(e.unanswered, r) && listsGap(e.gaps, r)
}

// readSuspectedEnds is called before the segments are loaded.
func (l *Log) readSuspectedEnds(entries []vfs.Entry) (err error) {
	ends := &l.damage.ends
	ends.saved, err = l.readRanges(sidefile.SuspectedGaps, entries)
	ends.gaps = ends.saved
	return err
}

// saveSuspectedEnds writes sidefile.SuspectedGaps, if it differs. On a full volume, the inspections try again.
func (l *Log) saveSuspectedEnds() error {
	l.syncing.Lock()
	defer l.syncing.Unlock()
	l.mu.Lock()
	gaps, saved, err := l.suspectedEndsLocked(), l.damage.ends.saved, l.usableLocked()
	l.mu.Unlock()
	switch {
	case slices.Equal(gaps, saved):
		return nil
	case err != nil:
		return err
	case len(gaps) == 0:
		err = sidefile.SuspectedGaps.Remove(l.fs, l.path)
	default:
		data, _ := json.Marshal(gaps) // numbers and strings always encode
		err = sidefile.SuspectedGaps.Replace(l.fs, l.path, data)
	}
	if isFull(err) {
		return nil
	} else if err != nil {
		return l.writeFailed(err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.damage.ends.saved = gaps
	return nil
}
