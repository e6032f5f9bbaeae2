package storage

import (
	"io"
	"math"
	"slices"
	"time"

	"github.com/klamm/klamm/internal/base/saturate"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/internal/cleaner"
)

// CompactionConfig are a log's settings for compaction.
type CompactionConfig struct {
	// Enabled is set if cleanup.policy includes compact.
	Enabled bool
	// DeleteRetentionMs is how long tombstones and markers outlive the records that they
	// delete or end. delete.retention.ms.
	DeleteRetentionMs int64
	// MinLagMs is the age below which a record is not compacted. min.compaction.lag.ms.
	MinLagMs int64
	// MaxLagMs is the age from which a record is compacted whatever the dirty ratio. Zero
	// means never. max.compaction.lag.ms.
	MaxLagMs int64
	// MinDirtyRatio is the dirty share of the log above which it is cleaned.
	// min.cleanable.dirty.ratio.
	MinDirtyRatio float64
}

func (c CompactionConfig) hasMaxLag() bool {
	return c.Enabled && c.MaxLagMs > 0 && c.MaxLagMs < math.MaxInt64
}

// deleteHorizon returns when a tombstone that is first cleaned now expires. Timestamps are
// stored relative to it, and some clients cannot represent much more than a century.
func (c CompactionConfig) deleteHorizon(now time.Time) int64 {
	const centuryMs = 100 * 365 * 24 * 3600 * 1000
	return now.UnixMilli() + min(c.DeleteRetentionMs, centuryMs)
}

// compaction is the cleaner's state of one log. Guarded by Log.mu.
type compaction struct {
	// firstDirty is the offset below which each key occurs once.
	firstDirty int64
	// wanted is an offset to clean up to whatever the dirty ratio, for another replica.
	wanted int64
	// unfinished is the end of a dirty section that needs more than one pass.
	unfinished int64
	// earliestHorizon is the first delete horizon in the clean section; 0 until it is known.
	earliestHorizon int64
	// markers is used only for internal topics.
	markers markerExpiry
	// permit is the latest one, usedPermit that of the last complete pass.
	permit, usedPermit cleaner.Permit
	// tooLittleSpace is the volume's free space with which the last early pass did not fit, or 0.
	tooLittleSpace int64
	// misfitAt is the time of that pass.
	misfitAt time.Time
	// notBefore delays passes that the dirty ratio does not justify.
	notBefore time.Time
	// truncations counts those that reached a closed segment.
	truncations int
}

// CompactionState is what the replicas of a partition tell each other.
type CompactionState struct {
	// FirstDirtyOffset is the offset below which the log is compacted.
	FirstDirtyOffset int64
	// NeedsPermit is set while expired tombstones or markers wait for PermitRemoval.
	NeedsPermit bool
	// NeedsEarlyPermit is set while markers of an internal topic wait for PermitEarlyRemoval.
	NeedsEarlyPermit bool
}

// CompactionState returns how far the log is compacted.
func (l *Log) CompactionState() CompactionState {
	l.mu.Lock()
	defer l.mu.Unlock()
	c, horizon := &l.compaction, l.earliestHorizonLocked()
	if ranges := l.damageLocked(); len(ranges) > 0 {
		// The repair can bring back records that were compacted away.
		return CompactionState{FirstDirtyOffset: max(min(c.firstDirty, ranges[0].From), l.localStartLocked())}
	}
	nowMs := l.ageTime().UnixMilli()
	canUsePermit := c.firstDirty > l.localStartLocked() && c.permit == c.usedPermit
	return CompactionState{
		FirstDirtyOffset: max(c.firstDirty, l.localStartLocked()),
		NeedsPermit:      canUsePermit && horizon <= nowMs,
		NeedsEarlyPermit: canUsePermit && c.markers.isDue(nowMs),
	}
}

// earliestHorizonLocked returns the first delete horizon in the clean section. If that is unknown, it
// assumes the latest possible one, because finding out would mean reading the log.
func (l *Log) earliestHorizonLocked() int64 {
	if l.compaction.earliestHorizon == 0 {
		l.compaction.earliestHorizon = l.cfg.Compaction.deleteHorizon(l.now())
	}
	return l.compaction.earliestHorizon
}

// RequestCleaning has the log compacted up to an offset once that is committed, whatever
// the dirty ratio. min.compaction.lag.ms still applies.
func (l *Log) RequestCleaning(offset int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if offset <= l.leo {
		l.compaction.wanted = max(l.compaction.wanted, offset)
	}
}

// PermitRemoval lets the cleaner remove the tombstones and markers below an offset that had
// expired at the given time. The caller knows that no replica still needs them.
func (l *Log) PermitRemoval(offset int64, expiredAt time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.compaction.permit = cleaner.Permit{Offset: offset, TimeMs: l.confirmedMs(expiredAt)}
}

// confirmedMs limits a time to the one that the store's age clock has confirmed, if it has such a clock.
func (l *Log) confirmedMs(at time.Time) int64 {
	if confirmed, ok := l.confirmedTime(); ok && !l.shortOfSpace() && confirmed.Before(at) {
		return confirmed.UnixMilli()
	}
	return at.UnixMilli()
}

// truncateCompactionLocked prepares for a truncation, and stops a pass that it affects.
func (l *Log) truncateCompactionLocked(offset int64) {
	c := &l.compaction
	c.wanted = min(c.wanted, offset)
	if offset < l.activeLocked().Base || offset <= l.localStartLocked() {
		*c = compaction{firstDirty: min(c.firstDirty, offset), truncations: c.truncations + 1}
	}
}

// dirtiness describes the part of a log that a pass could clean now.
type dirtiness struct {
	firstDirty, end        int64 // offsets of the dirty section
	cleanBytes, dirtyBytes int64
	// overdue is by how much the first dirty record exceeds max.compaction.lag.ms.
	overdue time.Duration
	// future is the segment at which min.compaction.lag.ms ends the dirty section, if its timestamp is in the future.
	future *FutureTimestamp
	// due is set if a pass up to end should run.
	due bool
	// isEarly is set if a lack of space may be all that causes the pass, and producers are still admitted.
	isEarly bool
}

func (d dirtiness) ratio() float64 {
	return float64(d.dirtyBytes) / float64(max(d.cleanBytes+d.dirtyBytes, 1))
}

// dirtiness decides whether the log needs a pass. It rolls the active segment if that
// holds records which are due.
func (l *Log) dirtiness(highWatermark int64) (dirtiness, error) {
	if cfg := l.Config().Compaction; cfg.Enabled && cfg.MinLagMs > 0 {
		if err := l.confirmAges(l.CompactionState().FirstDirtyOffset, l.ageTime().UnixMilli()-cfg.MinLagMs); err != nil {
			return dirtiness{}, err
		}
	}
	stable := l.LastStableOffset(highWatermark)
	l.mu.Lock()
	defer l.mu.Unlock()
	cfg, c, now := l.cfg.Compaction, &l.compaction, l.now()
	if err := l.appendableLocked(); err != nil || !cfg.Enabled {
		return dirtiness{}, err
	}
	active := l.activeLocked()
	wanted := c.wanted > max(active.Base, l.localStartLocked()) && c.wanted <= stable
	overdue := cfg.hasMaxLag() && now.Sub(active.Created).Milliseconds() > cfg.MaxLagMs
	if active.Size > 0 && (wanted || overdue || l.delaysTakeoverLocked() || l.holdsScarceSpaceLocked()) {
		if err := l.rollLocked(appendSet{first: l.leo, next: l.leo}); err != nil {
			return dirtiness{}, err
		}
	}
	d, err := l.dirtySectionLocked(stable, now)
	isDirty := d.dirtyBytes > 0 && (d.ratio() > cfg.MinDirtyRatio || d.overdue > 0)
	mayFreeSpace := isDirty || l.isWorthCleaningEarly(d.dirtyBytes, d.cleanBytes)
	switch {
	case err != nil:
	case isDirty && (d.overdue > 0 || !l.wasRolledEarlyLocked(d, now)), mayFreeSpace && l.owner.refusesProducers():
		d.due = true
	case mayFreeSpace && l.mayFitEarlyLocked():
		d.due, d.isEarly = true, true
	default:
		// On a tight volume, such a pass may only follow up on an early one.
		isTight := l.owner.tight() && !l.owner.refusesProducers()
		awaitsSpace := isTight && !l.mayFitEarlyLocked() && now.Sub(c.misfitAt) < maxCleanRetry
		if end, isDue := c.followUp(d, now); isDue && !awaitsSpace {
			d.end, d.due, d.isEarly = end, true, isTight
		}
	}
	d.due = d.due && !l.postponesCleaningLocked()
	return d, err
}

// followUp reports whether an unfinished pass, another replica or a new permit asks for a pass, and where that ends.
func (c *compaction) followUp(d dirtiness, now time.Time) (end int64, isDue bool) {
	switch {
	case d.dirtyBytes > 0 && c.unfinished > d.firstDirty:
		return min(d.end, c.unfinished), true
	case now.Before(c.notBefore):
		return 0, false
	case c.wanted > d.firstDirty && c.wanted <= d.end:
		return c.wanted, true // Going further would make the other replicas catch up in turn.
	}
	return d.firstDirty, c.permit != c.usedPermit
}

// wasRolledEarlyLocked reports whether the dirty section of a log on a tight volume is so small and young that it
// would still be the active segment with enough space. Unlike a flag, that also covers a restart. A roll by age
// compares the records' timestamps with each other, so they may all be old, or advance faster than the clock.
func (l *Log) wasRolledEarlyLocked(d dirtiness, now time.Time) bool {
	if !l.owner.tight() || d.dirtyBytes >= int64(l.cfg.SegmentBytes)/16*15 {
		return false
	}
	dirty := l.segments[max(l.segmentIndexLocked(d.firstDirty), 0):]
	_, rollMs := l.rollAtLocked()
	isDueForRoll := func(later *segment.Segment) bool { return l.ageLocked(dirty[0], later.MaxTimestamp) > rollMs }
	return now.Sub(dirty[0].Created).Milliseconds() < rollMs && !slices.ContainsFunc(dirty, isDueForRoll)
}

// mayFitEarlyLocked is false from an early pass that did not fit until the volume has a quarter more free space.
func (l *Log) mayFitEarlyLocked() bool {
	return l.owner.SpaceStatus().FreeBytes >= l.compaction.tooLittleSpace/4*5
}

// leastFullBytes replaces leastTightBytes on a nearly full volume, which many small logs can fill.
const leastFullBytes = 64 << 10

// isWorthCleaningEarly reports whether a shortage of space justifies a pass for some dirty bytes, whatever
// min.cleanable.dirty.ratio says. A volume can be tight for months, and each pass reads the whole log, so the log
// must have grown by a quarter. While producers are refused it cannot grow, so either condition is enough.
func (l *Log) isWorthCleaningEarly(dirtyBytes, otherBytes int64) bool {
	isLarge, hasGrown := dirtyBytes >= leastTightBytes, dirtyBytes >= max(otherBytes/4, leastFullBytes)
	if l.owner.refusesProducers() {
		return isLarge || hasGrown
	}
	return hasGrown && (l.owner.nearlyFull() || (isLarge && l.owner.tight()))
}

// holdsScarceSpaceLocked reports whether the active segment should roll, so that it can be cleaned early.
func (l *Log) holdsScarceSpaceLocked() bool {
	active := l.activeLocked().Size
	return l.shortOfSpace() && l.isWorthCleaningEarly(active, l.sizeLocked()-active)
}

// dirtySectionLocked measures the dirty section. It ends at the last stable offset, or at
// the first segment that is active or within min.compaction.lag.ms.
func (l *Log) dirtySectionLocked(stable int64, now time.Time) (dirtiness, error) {
	cfg, first := l.cfg.Compaction, max(l.compaction.firstDirty, l.localStartLocked())
	d := dirtiness{firstDirty: first, end: first}
	for i, s := range l.segments[:len(l.segments)-1] {
		end := l.endLocked(i)
		if end <= first {
			d.cleanBytes += s.Size
			continue
		}
		if stable <= d.end {
			break
		}
		if cfg.MinLagMs > 0 {
			if newest, err := l.newestLocked(s); err != nil || newest > l.ageTime().UnixMilli()-cfg.MinLagMs {
				d.future = l.FutureTimestamp(newest, end)
				return d, err
			}
		}
		if cfg.hasMaxLag() {
			oldest, err := l.firstTimestampLocked(s)
			if err != nil {
				return d, err
			}
			if lateMs := now.UnixMilli() - oldest - cfg.MaxLagMs; oldest > 0 && oldest < now.UnixMilli() && lateMs > 0 {
				d.overdue = max(d.overdue, saturate.Millis(lateMs))
			}
		}
		d.end, d.dirtyBytes = min(end, stable), d.dirtyBytes+s.Size
	}
	return d, nil
}

// firstTimestampLocked returns the timestamp of a segment's first batch.
func (l *Log) firstTimestampLocked(s *segment.Segment) (_ int64, err error) {
	if s.FirstTimestamp == segment.NoTimestamp {
		err = l.walkLocked(s, 0, func(b batch.Batch, _ *segment.Scanner) error {
			s.FirstTimestamp = b.MaxTimestamp()
			return io.EOF
		})
	}
	return s.FirstTimestamp, err
}
