package storage

import (
	"fmt"
	"math"
	"time"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/storage/internal/damage"
)

// Only a leader decides where a partition begins. A replica can still come to begin later: a
// follower frees a volume that is short of space, files are removed, or Kafka or an earlier release
// has applied its own retention as a follower. Its log then keeps the decided offset, and lists the
// records from there on as damage. So it is not elected, it is repaired, and as a leader it makes no
// other replica delete them.
//
// The exception is records that this replica's own retention does not keep. As a leader it would
// delete them at once, so it neither fetches them again nor withdraws for them.

// startState is guarded by Log.mu.
type startState struct {
	follows bool
	leader  StartWatcher // may be nil
	// unconfirmed is set while the start offset is one that klamm has not recorded as decided.
	unconfirmed bool
	// releasedTo is the first offset that was local when tiering was turned off, or 0 after a restart.
	releasedTo int64
	// dropped is nil unless the log begins after the decided offset.
	dropped *droppedPrefix
	skipped skippedRange
}

// droppedPrefix describes the records from the decided offset up to Log.logStart.
type droppedPrefix struct {
	from int64
	// newestMs is their largest timestamp, or unknownAge.
	newestMs int64
	// doubtful is set while they have expired only by a time that is not confirmed.
	doubtful bool
}

// unknownAge is a timestamp that never expires.
const unknownAge = math.MaxInt64

// ageTime returns the time against which retention measures ages. Freeing a volume cannot wait
// until the clock is confirmed.
func (l *Log) ageTime() time.Time {
	if confirmed, ok := l.confirmedTime(); ok && !l.shortOfSpace() {
		return confirmed
	}
	return l.now()
}

// confirmedTime returns the time of the store's age clock. ok is false without one.
func (l *Log) confirmedTime() (_ time.Time, ok bool) {
	if l.opts.ageClock == nil || *l.opts.ageClock == nil {
		return time.Time{}, false
	}
	return (*l.opts.ageClock)(), true
}

func (l *Log) shortOfSpace() bool { return l.owner.tight() || l.owner.Full() }

func (l *Log) decidedStartLocked() int64 {
	if d := l.start.dropped; d != nil {
		return min(d.from, l.logStart)
	}
	return l.logStart
}

// firstNeededOffset returns the offset below which a repair may leave a gap. While the start can move back, the log
// may need any record, and the gap would then pass for one that compaction has left.
func (l *Log) firstNeededOffset() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.start.unconfirmed:
		return 0
	case l.start.dropped != nil:
		return l.decidedStartLocked()
	}
	return l.localStartLocked()
}

// decideStartLocked raises the log start offset by a leader's decision.
func (l *Log) decideStartLocked(offset int64) {
	if offset <= l.decidedStartLocked() {
		return
	}
	if offset >= l.logStart {
		l.logStart, l.start.dropped = offset, nil
	} else {
		l.start.dropped.from = offset
	}
	l.epochs.TruncateFromStart(offset)
	l.assertOrderLocked()
}

// expireBelowLocked raises the log start offset by this replica's own retention. newestMs is the
// largest timestamp below the offset.
func (l *Log) expireBelowLocked(offset, newestMs int64) {
	if offset <= l.logStart {
		return
	}
	if !l.start.follows && l.start.dropped == nil {
		l.decideStartLocked(offset)
		return
	}
	if l.start.dropped == nil {
		l.start.dropped = &droppedPrefix{from: l.logStart}
	}
	l.start.dropped.newestMs, l.logStart = max(newestMs, l.start.dropped.newestMs), offset
	l.assertOrderLocked()
}

// settleStart handles the records that the log lacks at its beginning. If retention does not keep
// them, a leader decides so. Otherwise they become part of the log again.
func (l *Log) settleStart() error {
	l.mu.Lock()
	settled := l.start.dropped == nil
	l.mu.Unlock()
	if settled {
		return nil
	}
	l.syncing.Lock()
	defer l.syncing.Unlock()
	l.mu.Lock()
	from, err := l.decidedStartLocked(), l.usableLocked()
	wanted := err == nil && l.judgeDroppedLocked()
	l.mu.Unlock()
	if !wanted {
		return err
	}
	return l.moveStartBack(from)
}

// confirmationLag is how much later than the confirmed time a log may have dropped records.
const confirmationLag = time.Minute

// judgeDroppedLocked reports whether the log should fetch its dropped records again now.
func (l *Log) judgeDroppedLocked() (wanted bool) {
	if l.decidedStartLocked() == l.logStart {
		l.start.dropped = nil
		return false
	}
	d, now := l.start.dropped, l.now()
	tooMuch := l.cfg.RetentionBytes >= 0 && l.sizeLocked() >= l.cfg.RetentionBytes
	expired := tooMuch || tooOld(d.newestMs, now.UnixMilli(), l.cfg.RetentionMs)
	confirmed, ok := l.confirmedTime()
	doubtful := ok && !tooMuch && !tooOld(d.newestMs, confirmed.Add(confirmationLag).UnixMilli(), l.cfg.RetentionMs)
	switch {
	case !expired, doubtful && !l.shortOfSpace():
		return true
	case !l.start.follows:
		l.decideStartLocked(l.logStart)
	case doubtful: // it would only drop them again
		l.opts.health.add(l)
	}
	d.doubtful = doubtful
	return false
}

// doubtfulRangeLocked returns the dropped offsets if only this broker's unconfirmed clock says that
// they have expired. They count as damage, although no repair fetches them yet.
func (l *Log) doubtfulRangeLocked() []DamagedRange {
	if d := l.start.dropped; d != nil && d.doubtful && d.from < l.logStart {
		return []DamagedRange{{From: d.from, To: l.logStart}}
	}
	return nil
}

// maybeSettleStart is settleStart, which it leaves to the next pass of retention on a full volume.
func (l *Log) maybeSettleStart() error {
	if err := l.settleStart(); !isFull(err) {
		return err
	}
	return nil
}

// moveStartBack lets the log begin at an earlier offset. The caller holds syncing.
func (l *Log) moveStartBack(from int64) error {
	l.mu.Lock()
	first, remote := l.segments[0].Base, l.HasOffloaded() && !l.releasedLocked()
	l.mu.Unlock()
	if remote { // the earlier records are in remote storage
		first = from
	}
	if err := l.listMissingSegments(from, first); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	from = l.decidedStartLocked() // it may have risen meanwhile
	l.log.Warn().Str("path", l.path).Int64("offset", l.logStart).Int64("log_start_offset", from).
		Msg("log began after the offset that its leader has decided; moving its start back")
	if remote {
		l.offloadedTo = l.localStartLocked()
	} else {
		l.offloadedTo = 0
	}
	l.logStart, l.start.dropped = from, nil
	return l.prependEpochsLocked()
}

// missingStartEndLocked returns the end of the missing batches that begin the log or were given up
// with the remote records. Without any, it returns the log start offset.
func (l *Log) missingStartEndLocked() int64 {
	end := l.logStart
	for _, r := range l.damageLocked() {
		isMissing := !r.Suspected && r.Start == r.End
		beginsLog, wasReleased := r.From <= end, r.To <= l.start.releasedTo
		if isMissing && (beginsLog || wasReleased) {
			end = max(end, r.To)
		}
	}
	return end
}

// maxMissingOffsets is the span of one empty segment. It leaves room for a first batch that begins
// earlier, because the offsets in a segment's indexes have 32 bits.
const maxMissingOffsets = 1 << 30

// listMissingSegments puts empty segments for the offsets from up to to (exclusive) before the first
// one, and lists them as damage. The caller holds syncing.
func (l *Log) listMissingSegments(from, to int64) error {
	for to > from {
		base := max(from, to-maxMissingOffsets)
		if err := l.prependEmptySegment(base, to, false); err != nil {
			return fmt.Errorf("list the offsets %d to %d of %s as missing: %w", base, to-1, l.Path(), err)
		}
		to = base
	}
	return nil
}

// prependEmptySegment adds a first segment, or replaces an empty first segment. It saves the list of
// damage first, because a start would otherwise take the gap for the end of the log. The caller
// holds syncing.
func (l *Log) prependEmptySegment(base, end int64, replace bool) error {
	missing := damage.Range{From: base, To: end, Reason: "batches are missing"}
	l.mu.Lock()
	listed := append([]damage.Range{missing}, l.confirmedDamageLocked(math.MaxInt64)...)
	l.mu.Unlock()
	if err := l.writeDamage(listed, false); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	s, kept := segment.New(base, l.now()), l.segments
	if replace {
		kept[0].Close()
		if err := l.fs.Rename(l.file(kept[0].Base, segment.LogSuffix), l.file(base, segment.LogSuffix)); err != nil {
			return l.failLocked(err)
		}
		kept, l.dirDirty = kept[1:], true
	} else {
		created, err := l.createLocked(base)
		if isFull(err) {
			return l.owner.refused(err)
		}
		if err != nil {
			return l.failLocked(err)
		}
		s = created
	}
	s.Next, s.Stale = end, true
	l.segments, l.oldest = append([]*segment.Segment{s}, kept...), base
	l.assertOrderLocked()
	l.damage.truncations++ // scans of the old extent are outdated
	l.swaps.Add(1)
	l.setDamageLocked(s, findings{ranges: []damage.Range{missing}})
	return nil
}

// widenMissingStart lets an empty first segment begin at an earlier offset, because the log start
// offset has turned out to lie inside a batch.
func (in *inspection) widenMissingStart(base int64) error {
	l := in.log
	l.syncing.Lock()
	defer l.syncing.Unlock()
	l.mu.Lock()
	current := in.currentLocked() && l.segments[0] == in.segment && len(l.segments) > 1
	l.mu.Unlock()
	if !current {
		return errChanged
	}
	if err := segment.RemoveIndexFiles(l.fs, l.Path(), in.scan.Base); err != nil {
		return l.writeFailed(err)
	}
	if err := l.prependEmptySegment(base, in.scan.To, true); err != nil {
		return err
	}
	if err := l.SaveLogStart(); err != nil {
		return err
	}
	return errChanged
}

// inheritStart gives a future replica the role and the decided offset of the log that it replaces.
func (l *Log) inheritStart(source *Log) error {
	source.mu.Lock()
	state, decided := source.start, source.decidedStartLocked()
	if state.dropped != nil {
		state.dropped = new(*state.dropped)
	}
	source.mu.Unlock()
	l.mu.Lock()
	if state.dropped == nil && decided < l.logStart { // the source has moved back during the copy
		state.dropped = &droppedPrefix{from: decided, newestMs: unknownAge}
	}
	l.start = state
	l.mu.Unlock()
	if err := l.inheritDroppedEpochs(source); err != nil {
		return err
	}
	if state.skipped.from < state.skipped.to {
		if err := l.MarkSkipped(state.skipped.from, state.skipped.to); err != nil {
			return err
		}
	}
	return l.settleStart()
}
