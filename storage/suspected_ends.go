package storage

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/storage/internal/damage"
	"github.com/klamm/klamm/storage/vfs"
)

// Only recovery knows that a segment that ends early may not have been synced. After the next flush, a scan
// of a compacted log would take the gap for harmless. So the log remembers such gaps, also across restarts,
// until another replica has answered for them. If none answers, readers skip them, and a later repair asks again.

const (
	firstGapRetry, maxGapRetry = 5 * time.Second, 5 * time.Minute
	// maxCleanerWait limits how long an absent replica keeps the log from being compacted.
	maxCleanerWait = time.Hour
)

// suspectedEnds is guarded by Log.mu.
type suspectedEnds struct {
	gaps  []damage.Range // never modified in place
	saved []damage.Range // the content of sidefile.SuspectedGaps
	// retryAt is when the gaps that readers skip are suspected again, or zero.
	retryAt time.Time
	backoff wait.Backoff
	// cleanerWaitsUntil keeps the cleaner from rewriting the segments, after which no repair could fill their gaps.
	cleanerWaitsUntil time.Time
}

// suspectEndLocked leaves it to a repair to tell why a segment ends below the next one's base
// offset. Kafka's cleaner leaves such gaps, and without indexes and a recovery point they look
// like writes that a power loss has taken.
func (l *Log) suspectEndLocked(s *segment.Segment, next int64) {
	gap := damage.Range{From: s.Next, To: next, Start: s.Size, End: s.Size, Reason: "batches are missing"}
	l.forgetSuspectedEndLocked(gap)
	l.damage.ends.gaps = append(l.damage.ends.gaps, gap)
	l.suspectLocked(s, gap)
}

func (l *Log) suspectLocked(s *segment.Segment, gap damage.Range) {
	gap.Suspected = true
	if !listsGap(l.damage.ranges[s], gap) {
		l.setDamageLocked(s, findings{ranges: append(slices.Clone(l.damage.ranges[s]), gap)})
	}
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

// finishSuspectedEndsLocked ends the opening of a log, and suspects the gaps that an earlier process has saved.
func (l *Log) finishSuspectedEndsLocked() {
	ends := &l.damage.ends
	if len(ends.gaps)+len(ends.saved) == 0 {
		return
	}
	ends.backoff, ends.cleanerWaitsUntil = wait.NewBackoff(firstGapRetry, maxGapRetry), l.now().Add(maxCleanerWait)
	l.suspectEndsAgainLocked()
	l.opts.health.add(l) // The inspections also remove an outdated file.
}

func (l *Log) suspectEndsAgainLocked() {
	l.damage.ends.retryAt = time.Time{}
	for _, gap := range l.suspectedEndsLocked() {
		l.suspectLocked(l.segmentBeforeLocked(gap), gap)
	}
}

// retryEndLaterLocked is called for a range for which no replica has answered.
func (l *Log) retryEndLaterLocked(r damage.Range) {
	if ends := &l.damage.ends; ends.retryAt.IsZero() && listsGap(ends.gaps, r) {
		ends.retryAt = l.now().Add(ends.backoff.Next())
	}
}

func (l *Log) maybeRetryEndsLocked() {
	if at := l.damage.ends.retryAt; !at.IsZero() && !l.now().Before(at) {
		l.suspectEndsAgainLocked()
	}
}

// suspectedEndErrLocked returns an error while the cleaner has to wait for an answer.
func (l *Log) suspectedEndErrLocked() error {
	gaps := l.suspectedEndsLocked()
	if len(gaps) == 0 || l.now().After(l.damage.ends.cleanerWaitsUntil) {
		return nil
	}
	gap := gaps[0]
	gap.Suspected = true
	return l.rangeErrLocked(gap)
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
