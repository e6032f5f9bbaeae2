package storage

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"

	"github.com/klamm/klamm/internal/logfile/durable"
	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/storage/internal/checkpoint"
	"github.com/klamm/klamm/storage/vfs"
)

// TruncateTo removes everything from an offset on, epochs and producer state
// included, durably. A batch that the offset falls into goes as a whole. It
// returns when a power cut cannot bring anything back. The caller has stopped
// appending; slices that are out keep their bytes.
//
// At or above the log end only epochs that start there are removed: several
// elections without records may have left some that the new leader lacks.
//
// On a full volume it can fail with the log's end already lowered. Appends are then refused
// until a later call, or Store.Run, has finished the truncation.
func (l *Log) TruncateTo(offset int64) error {
	l.syncing.Lock()
	defer l.syncing.Unlock()
	if err := l.finishCut(); err != nil {
		return err
	}
	l.mu.Lock()
	err := l.usableLocked()
	first, start, leo := max(l.segments[0].Base, l.offloadedTo), l.decidedStartLocked(), l.leo
	if err == nil && offset >= leo {
		l.epochs.TruncateFromEnd(offset)
	}
	l.mu.Unlock()
	switch {
	case err != nil || offset >= leo:
		return err
	case offset < 0:
		return fmt.Errorf("truncate %s to %d", l.path, offset)
	case offset < first:
		return l.truncateFully(min(offset, start)) // the partition still has the offloaded or dropped records
	}
	return l.truncate(offset)
}

// TruncateFullyAndStartAt removes everything and goes on at an offset, durably:
// where a follower begins whose leader has none of its records any more.
func (l *Log) TruncateFullyAndStartAt(offset int64) error {
	if offset < 0 {
		return fmt.Errorf("start %s at %d", l.path, offset)
	}
	l.syncing.Lock()
	defer l.syncing.Unlock()
	l.mu.Lock()
	err := l.usableLocked()
	l.mu.Unlock()
	if err != nil {
		return err
	}
	return l.truncateFully(offset)
}

// truncate cuts to an offset inside the log. syncing is held. At each step a
// crash finds a first part of the log as it was: later segments go first, for
// good, and then the end of the one that stays is cut.
//
// It is the one place where mu is held over more than one call to the disk:
// it is rare, the caller has stopped appending, and what is read meanwhile is
// the batch headers since the last resume point, for the producers' state. The
// whole segment is read only if it is damaged, or if no batch ends at the offset.
func (l *Log) truncate(offset int64) error {
	if err := l.keepDamagedTail(offset); err != nil {
		return err
	}
	if err := l.lowerRecoveryPoint(offset); err != nil {
		return err
	}
	var retired segment.Retired
	l.mu.Lock()
	l.cutting = true
	l.truncateCompactionLocked(offset) // again, for a pass that has just started
	// A start would take a snapshot that outlives its records for a sign that the log has lost them.
	err := l.dropSnapshotsLocked(offset)
	if err == nil {
		err = l.removeFromLocked(l.segmentIndexLocked(offset)+1, retired.Add)
	}
	path := l.path
	l.mu.Unlock()
	defer func() {
		l.mu.Lock()
		l.cutting = l.cutPending
		l.mu.Unlock()
	}()
	if err != nil {
		return err
	}
	if err := l.finishRemoval(path, retired); err != nil {
		return err
	}
	l.mu.Lock()
	err = l.forgetFromLocked(offset)
	l.cutPending = err == nil
	l.mu.Unlock()
	if err != nil {
		return l.fail(err)
	}
	return l.finishCut()
}

// finishCut makes the files agree with a log that was truncated in memory, if they do not yet.
// The caller holds syncing.
func (l *Log) finishCut() error {
	l.mu.Lock()
	if err := l.usableLocked(); err != nil || !l.cutPending {
		l.mu.Unlock()
		return err
	}
	s := l.activeLocked()
	file, position, shared, offset := s.File, s.Size, s.File.SharedBeyond(s.Size), l.leo
	l.mu.Unlock()
	if err := l.cutFile(s, file, position, shared); err != nil {
		err = fmt.Errorf("truncate segment %d of %s to %d bytes: %w", s.Base, l.path, position, err)
		if shared && isFull(err) {
			return l.owner.refused(err) // no copy is needed once the readers are gone
		}
		return l.fail(err)
	}
	// If the stale checkpoint has to stay, a start corrects it from the batches.
	if err := l.writeEpochs(); err != nil && !errors.Is(err, errNoSpace) {
		return l.fail(fmt.Errorf("write %s in %s: %w", checkpoint.EpochsFile, l.path, err))
	}
	l.mu.Lock()
	l.cutting, l.cutPending = false, false
	l.mu.Unlock()
	l.log.Info().Str("path", l.path).Int64("offset", offset).Msg("log truncated")
	return nil
}

// resumeCut finishes a truncation that a full volume has interrupted.
func (l *Log) resumeCut() {
	l.mu.Lock()
	pending := l.cutPending
	l.mu.Unlock()
	if pending {
		l.syncing.Lock()
		defer l.syncing.Unlock()
		_ = l.finishCut() // it is logged, or the volume is still full
	}
}

// forgetFromLocked makes the log end at an offset in its last segment, in
// memory. From here on nobody is given bytes that will be cut.
func (l *Log) forgetFromLocked(offset int64) error {
	s := l.activeLocked()
	if _, err := l.openLocked(s); err != nil {
		return err
	}
	err := s.TruncateIndexes(l.fs, l.path, offset)
	if err == nil && s.Loaded { // a wrong index file must not decide where the segment is cut
		_, err = l.lastIndexedBatchLocked(s)
	}
	reindex := errors.Is(err, segment.ErrWrongIndex)
	if err != nil && !reindex {
		return err
	}
	if reindex {
		s.TakeIndexes(segment.New(s.Base, s.Created))
	}
	if err := l.cutSegmentLocked(s, offset); err != nil {
		return err
	}
	l.leo = offset
	l.shared.Reset()
	l.logStart = min(l.logStart, offset)
	l.epochs.TruncateFromEnd(offset)
	l.assertNewEndLocked()
	if reindex {
		return l.replayProducersLocked(s.Base, offset, rebuiltFrom{s: s.Base})
	}
	return l.replayProducersLocked(offset, offset, nil)
}

// cutFile cuts N.log and syncs it. Where somebody has been promised bytes beyond
// the cut, the file goes on without a name, and the log gets a copy of what
// it keeps: no reader, however slow, can hold up a truncation.
func (l *Log) cutFile(s *segment.Segment, file *segment.Handle, size int64, shared bool) error {
	if !shared {
		if err := file.Truncate(size); err != nil {
			return err
		}
		if err := file.Sync(); err != nil {
			return err
		}
		return l.fs.SyncDir(l.path)
	}
	head, err := l.copyHead(s.Base, file, size)
	if err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	s.File.Release()
	s.File = head
	return nil
}

// lowerRecoveryPoint lowers the recovery point and lets the owner make that
// durable, before other bytes may stand where synced ones did.
func (l *Log) lowerRecoveryPoint(offset int64) error {
	if err := l.truncateDamage(offset); err != nil {
		return err
	}
	l.mu.Lock()
	l.truncateCompactionLocked(offset)
	l.flushedTo = min(l.flushedTo, offset)
	l.mu.Unlock()
	if l.opts.BeforeTruncate == nil {
		return nil
	}
	if err := l.opts.BeforeTruncate(offset); err != nil {
		return l.writeFailed(fmt.Errorf("lower the recovery point of %s to %d: %w", l.path, offset, err))
	}
	return nil
}

// segmentRemover is segment.RemoveFiles, or segment.Retired.Add if finishRemoval follows.
type segmentRemover func(fsys vfs.FS, dir string, base int64) error

// removeFromLocked removes the segments from index i on, the last one first.
func (l *Log) removeFromLocked(i int, remove segmentRemover) error {
	for n := len(l.segments); n > i; n-- {
		s := l.segments[n-1]
		s.Close()
		if err := remove(l.fs, l.path, s.Base); err != nil {
			return l.failLocked(fmt.Errorf("remove segment %d of %s: %w", s.Base, l.path, err))
		}
		l.segments = l.segments[:n-1]
	}
	l.dirDirty = true
	return nil
}

// finishRemoval frees the space of the segments that a truncation has retired, and makes their removal
// durable. That can take seconds, so mu is not held.
func (l *Log) finishRemoval(path string, retired segment.Retired) error {
	for _, file := range retired {
		if err := durable.Remove(l.fs, file); err != nil {
			return l.fail(fmt.Errorf("remove the truncated segments of %s: %w", path, err))
		}
	}
	if err := l.fs.SyncDir(path); err != nil {
		return l.fail(fmt.Errorf("sync directory %s: %w", path, err))
	}
	return nil
}

// cutSegmentLocked makes a segment's description that of what stays of it below
// an offset, and takes away its mark of being sealed. Its indexes are shortened already, and its
// file is not cut yet.
func (l *Log) cutSegmentLocked(s *segment.Segment, offset int64) error {
	if err := l.unsealLocked(s); err != nil {
		return err
	}
	s.TruncateClaim(offset)
	old := s.Size
	s.Rewind()
	if err := l.regrowLocked(s, old, offset); err != nil {
		return err
	}
	// The segment may have lost its end or its successor. After the next append, nothing would look for that gap.
	mayBeCompacted := l.cfg.Compaction.Enabled || s.Next < l.compaction.firstDirty
	if s.Size == old && s.Next < offset && offset > l.localStartLocked() && !mayBeCompacted {
		l.suspectEndLocked(s, suspectedGap(s, offset))
		s.Next = offset // The next segment begins after the gap.
	}
	s.Resumed = min(s.Resumed, s.Size)
	l.maybeQueueResumePointLocked()
	if s.Size == 0 {
		s.Created, s.FirstTimestamp = l.now(), segment.NoTimestamp
	}
	return nil
}

// growLocked goes over the batches behind the last index entry, up to a
// position and an offset. The time index is up to date at every entry of the
// offset index, so no others have to be looked at.
func (l *Log) growLocked(s *segment.Segment, end, offset int64) error {
	if end == 0 {
		return nil
	}
	file, err := l.openLocked(s)
	if err != nil {
		return err
	}
	buf := segment.PageBuffers.Get().(*[segment.PageSize]byte)
	defer segment.PageBuffers.Put(buf)
	walk := segment.Scanner{File: file, Dir: l.path, Base: s.Base, End: end, Buffer: buf[:0]}
	first, err := walk.Next()
	if err != nil {
		return err
	}
	s.FirstTimestamp = first.MaxTimestamp()
	walk.Position = s.Size
	for walk.Position < end {
		b, err := walk.Next()
		if err != nil {
			return err
		}
		if b.LastOffset() >= offset {
			break
		}
		s.AddBatch(b, s.Size, l.cfg.IndexIntervalBytes)
		s.Size, s.Next = walk.Position, b.NextOffset()
	}
	return nil
}

// saveEpochsIf writes the leader epoch checkpoint if it is stale for the caller's purpose. The caller holds syncing.
func (l *Log) saveEpochsIf(isStaleLocked func() bool) error {
	l.mu.Lock()
	isStale := isStaleLocked()
	l.mu.Unlock()
	if !isStale {
		return nil
	}
	return l.writeFailed(l.writeEpochs())
}

// writeEpochs makes the epochs durable: those of a leader that is gone must not
// come back for the offsets that were cut. On a full volume it removes the checkpoint instead, or
// returns errNoSpace if the log needs that file for dropped records (dropped_epochs.go).
func (l *Log) writeEpochs() error {
	l.mu.Lock()
	entries, saved, hasDropped := l.epochs.Entries, l.epochs.Saved, l.start.dropped != nil
	l.epochs.Saved = entries
	l.mu.Unlock()
	if slices.Equal(entries, saved) {
		return nil
	}
	path := filepath.Join(l.path, checkpoint.EpochsFile)
	err := durable.WriteFile(l.fs, path, checkpoint.FormatEpochs(entries))
	if isFull(err) && hasDropped {
		l.mu.Lock()
		l.epochs.Saved = saved
		l.mu.Unlock()
		return l.owner.refused(err)
	}
	if isFull(err) { // without the file, a start takes the epochs from the batches
		l.mu.Lock()
		l.epochs.Saved = checkpoint.UnreadableEpochs
		l.mu.Unlock()
		err = durable.Remove(l.fs, path)
	}
	if err != nil {
		return err
	}
	return l.fs.SyncDir(l.path)
}

// copyHead replaces N.log by a copy of its first bytes. Its temporary name has
// the suffix of what is removed at every start, Kafka's too.
func (l *Log) copyHead(base int64, from *segment.Handle, size int64) (*segment.Handle, error) {
	if err := l.admitFiles(size); err != nil {
		return nil, err
	}
	tmp := l.file(base, segment.LogSuffix+segment.DeletedSuffix)
	f, err := l.fs.Create(tmp)
	if err != nil {
		return nil, err
	}
	if err = copyBytes(f, from, size); err == nil {
		err = f.Sync()
	}
	if err == nil {
		err = l.fs.Rename(tmp, l.file(base, segment.LogSuffix))
	}
	if err == nil {
		err = l.fs.SyncDir(l.path)
	}
	if err != nil {
		_, _ = f.Close(), l.fs.Remove(tmp) // or the next start does
		return nil, err
	}
	return segment.NewHandle(f), nil
}

func copyBytes(to vfs.File, from io.ReaderAt, size int64) error {
	buf := segment.ScanBuffers.Get().(*[segment.ScanSize]byte)
	defer segment.ScanBuffers.Put(buf)
	for done := int64(0); done < size; {
		p := buf[:min(segment.ScanSize, size-done)]
		if n, err := from.ReadAt(p, done); n < len(p) {
			return err
		}
		if _, err := to.WriteAt(p, done); err != nil {
			return err
		}
		done += int64(len(p))
	}
	return nil
}

// truncateFully begins anew at an offset. syncing is held.
func (l *Log) truncateFully(offset int64) error {
	if err := l.lowerRecoveryPoint(min(offset, l.LogStartOffset())); err != nil {
		return err
	}
	l.mu.Lock()
	l.truncateCompactionLocked(0)
	retired, err := l.startAtLocked(offset)
	path := l.path
	l.mu.Unlock()
	if err != nil {
		return err
	}
	if err := l.finishRemoval(path, retired); err != nil {
		return err
	}
	// The recovery point is the offset now: all below it counts as synced.
	if err := l.syncCreation(path, false); err != nil {
		return l.fail(err)
	}
	l.log.Info().Str("path", path).Int64("offset", offset).Msg("log fully truncated to a new start offset")
	return nil
}

// removeAllLocked removes all segments and what is known of them. The epochs go
// first: without their file a start takes them from what batches there are.
func (l *Log) removeAllLocked(remove segmentRemover) error {
	path := filepath.Join(l.path, checkpoint.EpochsFile)
	if err := durable.Remove(l.fs, path); err != nil {
		return l.failLocked(fmt.Errorf("remove %s: %w", path, err))
	}
	l.epochs = checkpoint.Epochs{}
	if err := l.removeFromLocked(0, remove); err != nil {
		return err
	}
	return l.dropSnapshotsLocked(-1)
}

// startAtLocked replaces all segments with an empty one. It creates the file first, so that
// nothing has changed if the volume has no room for it.
func (l *Log) startAtLocked(offset int64) (retired segment.Retired, _ error) {
	tmp := l.file(offset, segment.LogSuffix+segment.DeletedSuffix)
	f, err := l.createFileLocked(tmp)
	if isFull(err) {
		return nil, l.owner.refused(err)
	}
	if err == nil {
		err = f.Close()
	}
	if err == nil {
		err = l.removeAllLocked(retired.Add)
	}
	if err == nil {
		err = l.fs.Rename(tmp, l.file(offset, segment.LogSuffix))
	}
	if len(l.segments) == 0 {
		l.segments = append(l.segments, segment.New(offset, l.now()))
	}
	if err != nil {
		return nil, l.failLocked(err)
	}
	l.cutting, l.cutPending, l.offloadedTo, l.start.dropped = false, false, 0, nil
	l.leo, l.logStart, l.oldest, l.flushedTo = offset, offset, offset, offset
	l.assertNewEndLocked()
	l.shared.Reset()
	l.setProducersLocked(segment.Restored{State: producer.NewState()})
	return retired, nil
}
