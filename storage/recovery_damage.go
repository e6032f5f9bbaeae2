package storage

import (
	"errors"
	"io"
	"io/fs"
	"math"
	"slices"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/internal/damage"
)

// syncedLocked returns the offset below which invalid bytes are not the result of a crash.
func (l *Log) syncedLocked() int64 {
	if l.damage.loaded {
		return l.leo
	}
	return max(l.opts.RecoveryPoint, l.listedEndLocked())
}

// listedEndLocked returns the end offset of the last range in sidefile.Damage.
func (l *Log) listedEndLocked() int64 {
	if n := len(l.damage.saved); n > 0 {
		return l.damage.saved[n-1].To
	}
	return 0
}

// listedLocked reports whether sidefile.Damage has a range in or next to segment i, or whether the
// segment after it is missing.
func (l *Log) listedLocked(i int) bool {
	if slices.ContainsFunc(l.damage.orphans, func(base int64) bool { return l.segmentIndexLocked(base) == i }) {
		return true
	}
	return slices.ContainsFunc(l.damage.saved, func(r damage.Range) bool {
		return r.To >= l.segments[i].Base && (i == len(l.segments)-1 || r.From < l.segments[i+1].Base)
	})
}

// history is what a log directory knows of a log's past, apart from its recovery point.
type history struct {
	// firstDirty is the offset in the cleaner's checkpoint.
	firstDirty int64
	// recoveryPointsLost is set if their checkpoint was removed or unreadable. A power loss does neither.
	recoveryPointsLost bool
	// foreign is set if the directory records no boot of klamm, so that Kafka may have written it.
	foreign bool
	// keptPageCache is set if the machine has not restarted since the directory was last used.
	keptPageCache bool
	// isFuture is set for a future replica. No cleaner has changed it, and its log has all of its records.
	isFuture bool
}

// mayHaveCleanerGapsLocked reports whether a segment without indexes that ends early is better
// explained by compaction than by a power loss. The latter needs a segment that klamm has not synced.
func (l *Log) mayHaveCleanerGapsLocked(unindexed []*segment.Segment) (bool, error) {
	switch h := l.opts.history; {
	case !l.opts.KeepDamage, h.isFuture:
		return false, nil
	case h.recoveryPointsLost, h.foreign && l.cfg.Compaction.Enabled:
		return true, nil
	case h.foreign, l.opts.RecoveryPoint == 0 && (h.firstDirty == 0 || h.keptPageCache):
		// No checkpoint knows a replica that was copied here. With the page cache intact, the power has not failed.
		return l.showsCompactionLocked(unindexed)
	}
	return false, nil
}

// showsCompactionLocked reports whether one of the segments has gaps that only compaction leaves.
func (l *Log) showsCompactionLocked(segments []*segment.Segment) (bool, error) {
	for _, s := range segments {
		file, err := l.openLocked(s)
		if err != nil {
			return false, err
		}
		evidence := &evidenceReader{file: l.recoveryReaderLocked(l.segmentIndexLocked(s.Base), file)}
		if shows := damage.ShowsCompaction(evidence, s.Base, s.Size); shows || evidence.err != nil {
			return shows, evidence.err
		}
	}
	return false, nil
}

// keepsLocked reports whether recovery leaves a range of segment i in place for a repair.
// Otherwise it truncates the log there.
func (l *Log) keepsLocked(i int, r damage.Range) bool {
	closed := i < len(l.segments)-1
	// Invalid bytes in the active segment that stand for no offset leave nothing to repair.
	hasNoRecords := !closed && r.From == r.To
	exceedsIndex := r.To-l.segments[i].Base > math.MaxInt32
	if !l.opts.KeepDamage || hasNoRecords || exceedsIndex {
		return false
	}
	// A crash damages only unsynced bytes. Other damage is the disk's, and a truncation there would also
	// remove the valid records that follow it.
	rangeWasSynced := r.From < l.syncedLocked()
	segmentWasSynced := closed && l.segments[i+1].Base <= l.syncedLocked()
	return l.opts.Clean || rangeWasSynced || segmentWasSynced
}

// evidenceReader keeps the first error of the reads by which recovery tells a torn write from damage. Those
// checks take a short read for the end of the file, so their result does not count after an error.
type evidenceReader struct {
	file io.ReaderAt
	err  error
}

func (r *evidenceReader) ReadAt(p []byte, position int64) (int, error) {
	n, err := r.file.ReadAt(p, position)
	if r.err == nil && err != io.EOF {
		r.err = err
	}
	return n, err
}

// tornLocked reports whether a range is a partial batch at the end of a log after a crash. No
// record is lost by cutting it, and the recovery point may be what is wrong.
func (l *Log) tornLocked(file io.ReaderAt, i int, r damage.Range, size int64) bool {
	if l.opts.Clean || i < len(l.segments)-1 || r.End < size || r.From < l.listedEndLocked() {
		return false
	}
	frame := make(batch.Batch, batch.FrameSize)
	n, _ := file.ReadAt(frame, r.Start)
	return n < len(frame) || r.Start+int64(frame.Size()) > size
}

// changedBatchLocked returns the header of the batch that a range above the recovery point
// consists of, if the batch can stay for a repair. It must have been changed, not partly written,
// and the next batch or the checkpointed high watermark must confirm its offsets.
func (l *Log) changedBatchLocked(file io.ReaderAt, i int, r damage.Range, size int64) batch.Batch {
	b := make(batch.Batch, batch.HeaderSize)
	if !l.opts.KeepDamage || r.Suspected || r.End-r.Start < batch.HeaderSize {
		return nil
	}
	if i == len(l.segments)-1 && r.End == size {
		r.To = l.opts.highWatermark
	}
	if n, _ := file.ReadAt(b, r.Start); n < len(b) || b.Magic() != 2 || int64(b.Size()) != r.End-r.Start ||
		b.BaseOffset() != r.From || b.NextOffset() != r.To || r.To <= r.From {
		return nil
	}
	// With a valid CRC, the epoch is what is wrong, and it is needed to identify the records.
	if valid, err := damage.MatchesCRC(file, r.Start, r.End); valid || err != nil || damage.Unwritten(file, r.Start, r.End) {
		return nil
	}
	return b
}

// completeBatchAt reports whether a file has all bytes of the invalid batch at a position: as
// many as its length says, or as match its CRC if the length is what has changed.
func completeBatchAt(file io.ReaderAt, position, size int64) bool {
	frame := make(batch.Batch, batch.FrameSize)
	if n, _ := file.ReadAt(frame, position); n < len(frame) {
		return false
	}
	if length := int64(frame.Size()); length >= batch.MinStoredSize && position+length <= size {
		return true
	}
	valid, err := damage.MatchesCRC(file, position, size)
	return valid || err != nil
}

// keepMissingTailLocked lists the records as damaged that a log lacks at its end. With a lower
// end offset it would, as a leader, make the other replicas truncate them. The recovery point
// can be stale, so it counts only with the producer snapshot that a shutdown or roll left there.
func (l *Log) keepMissingTailLocked() error {
	if l.recovered.Cut || !l.opts.KeepDamage {
		return nil
	}
	s, end := l.activeLocked(), l.listedEndLocked()
	if point := l.opts.RecoveryPoint; point > max(l.leo, end) {
		if _, err := l.fs.Stat(l.file(point, segment.SnapshotSuffix)); err == nil {
			end = point
		} else if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	r := damage.Range{From: l.leo, To: end, Start: s.Size, End: s.Size, Reason: "batches are missing"}
	if r.From < r.To && l.keepsLocked(len(l.segments)-1, r) {
		l.setDamageLocked(s, findings{ranges: append(slices.Clip(l.damage.ranges[s]), r)})
		l.leo, s.Next = end, end
	}
	return nil
}

// finishDamageLocked ends the opening of a log.
func (l *Log) finishDamageLocked() error {
	l.damage.loaded, l.damage.resumedAborts = true, nil
	switch l.opts.verifyReads {
	case VerifyPreexisting:
		l.damage.verifyBelow = l.leo
	case VerifyAll:
		l.damage.verifyBelow = math.MaxInt64
	}
	found := l.damageLocked()
	l.restoreSuspectedEndsLocked()
	for _, r := range l.damage.saved {
		l.opts.health.add(l)
		l.damage.noteReplay(r.From, l.leo) // the last process may have
		if !slices.ContainsFunc(found, func(f damage.Range) bool { return f.From == r.From }) {
			// A crash has interrupted its repair, or an operator has restored the file.
			return l.rederiveLocked(l.segments[max(l.segmentIndexLocked(r.From), 0)].Base)
		}
	}
	return nil
}

// regrowLocked is growLocked for a truncation, which must also succeed in a damaged segment.
func (l *Log) regrowLocked(s *segment.Segment, size, offset int64) error {
	if len(l.damage.ranges[s]) == 0 {
		err := l.growLocked(s, size, offset)
		// That walk trusts the headers. If it has stopped short of the offset, a damaged header may have misled it.
		isDoubtful := segment.IsDamage(err) || (err == nil && s.Size < size && s.Next < offset)
		if !isDoubtful || !l.opts.KeepDamage {
			return err
		}
	}
	file := s.File
	s.ForgetBatches()
	scan := l.scanLocked(damage.SkipBadSectors{File: file}, s.Base, size, offset)
	scan.To, scan.Limit = l.leo, l.leo // The segment still has the batches after the offset.
	scan.Intact = func(b batch.Batch, position int64) bool {
		if b.LastOffset() >= offset {
			return false
		}
		indexBatch(s, b, position, l.cfg.IndexIntervalBytes)
		return true
	}
	f, err := findDamage(scan)
	f.ranges = slices.DeleteFunc(f.ranges, func(r damage.Range) bool { return r.Suspected || r.From >= offset })
	if n := len(f.ranges); n > 0 {
		last := &f.ranges[n-1]
		if last.To > offset {
			last.To, last.End = offset, last.Start // its bytes may hold truncated batches
		}
		s.Size, s.Next = max(s.Size, last.End), max(s.Next, last.To)
	}
	l.setDamageLocked(s, f)
	return err
}
