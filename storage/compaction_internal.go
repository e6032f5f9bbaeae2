package storage

import (
	"time"

	"github.com/klamm/klamm/storage/internal/cleaner"
)

// A coordinator replays its whole partition when it takes over. This file keeps the compacted
// internal topics close to the size of their live state.

// minInternalRollBytes keeps a small state from causing a pass for every few records.
const minInternalRollBytes = 1 << 20

// delaysTakeoverLocked reports whether the active segment is most of an internal topic's log. A roll then
// exceeds the default dirty ratio. While the cleaner is held back, the segments double in size and so stay few.
func (l *Log) delaysTakeoverLocked() bool {
	if !l.opts.internalTopic {
		return false
	}
	var closedBytes int64
	for _, s := range l.segments[:len(l.segments)-1] {
		closedBytes += s.Size
	}
	return l.activeLocked().Size > max(minInternalRollBytes, closedBytes)
}

// markerRetentionMs is how long a marker of an internal topic outlives its records if every replica
// reports its compaction. Its batch keeps the ordinary delete horizon, because Kafka obeys that without
// asking the other replicas.
const markerRetentionMs = 10 * 60 * 1000

// markerExpiry decides when the markers of an internal topic may be removed early. The zero value allows none.
//
// A permit covers a marker only if the pass that removed its records was complete before the replicas were
// polled. The delete horizon proves that as long as all passes succeed, take less than markerRetentionMs, and
// have the same delete.retention.ms. markerExpiry describes the current series of such passes.
type markerExpiry struct {
	sinceMs         int64 // the end of the first pass
	leadMs          int64 // by how much delete.retention.ms exceeds markerRetentionMs
	earliestHorizon int64 // of the markers that the last pass has left
}

// after returns the state after a successful pass.
func (e markerExpiry) after(plan cleaner.Plan, result cleaner.Result, planned, now time.Time) markerExpiry {
	leadMs := max(plan.DeleteHorizon-planned.UnixMilli()-markerRetentionMs, 0)
	if leadMs != e.leadMs || now.Sub(planned).Milliseconds() >= markerRetentionMs {
		e.sinceMs = now.UnixMilli()
	}
	e.leadMs, e.earliestHorizon = leadMs, result.EarliestMarkerHorizon
	return e
}

// isDue reports whether a permit with the given time would remove a marker early.
func (e markerExpiry) isDue(timeMs int64) bool {
	return e.leadMs > 0 && timeMs >= max(e.sinceMs+markerRetentionMs, e.earliestHorizon-e.leadMs)
}

// PermitEarlyRemoval is PermitRemoval for a caller to which every replica has reported that it is compacted up
// to the offset. In an internal topic, it also covers the markers whose records had been gone for ten minutes.
func (l *Log) PermitEarlyRemoval(offset int64, expiredAt time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.compaction.permit = cleaner.Permit{Offset: offset, TimeMs: l.confirmedMs(expiredAt), Early: true}
}
