package storage

import (
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/klamm/klamm/internal/logfile/durable"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/storage/internal/checkpoint"
	"github.com/klamm/klamm/storage/vfs"
)

// syncLock has two parts, so that an acknowledgement does not wait for the files of a resume point.
// Everything else locks both, and so excludes the holders of either.
type syncLock struct {
	// derived is enough to write or remove the files of resume points.
	derived sync.Mutex
	// records is enough to sync the active segment and to raise the recovery point within it.
	records sync.Mutex
	// waiting counts the calls of Lock that have not returned.
	waiting atomic.Int32
}

func (s *syncLock) Lock() {
	s.waiting.Add(1)
	defer s.waiting.Add(-1)
	s.derived.Lock()
	s.records.Lock()
}

func (s *syncLock) Unlock() {
	s.records.Unlock()
	s.derived.Unlock()
}

// Flush makes everything below upTo durable and returns when it is; upTo above
// the log end means the log end. Callers that wait at the same time share
// one sync: whoever comes first syncs all that has been appended by then, and
// the others find that they have what they wanted. The logs of a Store that are due
// by flush.messages can also share one with each other (flush_shared.go).
//
// An error takes the log directory offline. It is never tried again: after a
// failed fsync the kernel may have dropped what it could not write. A full volume is no
// error: the indexes and other derived files wait for a later flush, or a start rebuilds them.
func (l *Log) Flush(upTo int64) error {
	l.awaitSharedSync(upTo)
	if done, err := l.flushRecords(upTo); done {
		return err
	}
	return l.flush(false, func() (*flushWork, error) { return l.flushWorkLocked(upTo, true) })
}

// flushRecords does a Flush that concerns only the active segment's records. It reports false if
// there is more to do.
func (l *Log) flushRecords(upTo int64) (done bool, err error) {
	l.syncing.records.Lock()
	defer l.syncing.records.Unlock()
	l.adoptSharedSync()
	l.mu.Lock()
	if !l.parentSynced || !l.onlyRecordsUnsyncedLocked() || l.rollUnfinishedLocked() {
		l.mu.Unlock()
		return false, nil
	}
	work, err := l.flushWorkLocked(upTo, true)
	l.mu.Unlock()
	if err != nil {
		return true, err
	}
	return true, l.finishFlush(work)
}

// onlyRecordsUnsyncedLocked reports whether a sync of the active segment is all that the recovery
// point depends on.
func (l *Log) onlyRecordsUnsyncedLocked() bool {
	return l.usableLocked() == nil && !l.dirDirty && l.flushedTo >= l.activeLocked().Base && !l.epochs.Unsaved(l.leo)
}

// rollUnfinishedLocked reports whether the indexes or the producer snapshot of a closed segment are unwritten.
func (l *Log) rollUnfinishedLocked() bool {
	n := len(l.segments)
	return len(l.snapshots) > 0 || (n > 1 && !l.segments[n-2].Sealed)
}

// flushClosed makes the closed segments durable and leaves the active one to
// the page cache.
func (l *Log) flushClosed() error {
	return l.flush(false, func() (*flushWork, error) {
		return l.flushWorkLocked(l.activeLocked().Base, false)
	})
}

// flush does some work, and once more if it has had to rebuild an index that has lost its file.
func (l *Log) flush(confirmActive bool, workLocked func() (*flushWork, error)) error {
	if err := l.flushOldSegments(); err != nil {
		return err
	}
	work, err := l.flushOnce(confirmActive, workLocked)
	if err != nil || work == nil || work.lost == nil || l.isDamaged(work.lost.Base) {
		return err
	}
	if l.rebuildIndexes(work.lost.Base, segment.ErrIndexLost) != nil {
		return l.Err() // the records are durable, and a later flush tries again
	}
	_, err = l.flushOnce(confirmActive, workLocked)
	return err
}

func (l *Log) flushOnce(confirmActive bool, workLocked func() (*flushWork, error)) (*flushWork, error) {
	l.lockForSealing(confirmActive)
	defer l.syncing.Unlock()
	work, err := workLocked()
	l.mu.Unlock()
	if err != nil {
		return nil, err
	}
	return work, l.finishFlush(work)
}

// finishFlush completes the work, if there is any, and releases its files. It also fails if the log
// has failed meanwhile.
func (l *Log) finishFlush(work *flushWork) error {
	if work == nil {
		return nil
	}
	defer work.release()
	if err := l.complete(work); err != nil {
		return err
	}
	return l.Err()
}

// canWait reports whether an error leaves derived files to a later flush or start, and the log in service.
func canWait(err error) bool { return isFull(err) || errors.Is(err, segment.ErrIndexLost) }

// flushWork is what one flush has to make durable, taken under the lock.
type flushWork struct {
	to        int64 // the new recovery point
	path      string
	files     []*segment.Handle // of the segments with unsynced bytes
	bases     []int64           // one per file
	seal      []*segment.Segment
	indexes   []segment.Tails // one per seal
	point     *resumePoint    // may be nil
	snapshots []snapshot
	epochs    []checkpoint.EpochEntry
	hasEpochs bool
	dir       bool
	// parentLater: the caller syncs the directory that the log's own lies in.
	parentLater bool
	// postponed is set if the derived files were not all written. lost is set too if the reason is
	// that an open index has lost its file.
	postponed bool
	lost      *segment.Tails
	// sealed are the segments whose index files were completed, even if the rest was postponed.
	// hasSavedEpochs is set likewise once the leader epoch checkpoint is written.
	sealed         []*segment.Segment
	hasSavedEpochs bool
	// watchers is set only while several closed segments are unfinished.
	watchers *flushWatchers
	// hasNextStep is set for a step of a long flush, except for the last. dirLater is set once such a step has left
	// the sync of the directory, and so the recovery point, to the next step.
	hasNextStep, dirLater bool
}

func (w *flushWork) release() {
	for _, h := range w.files {
		h.Release()
	}
}

// flushWorkLocked collects what to do; nil where everything is done. Without
// active, only the closed segments are synced.
func (l *Log) flushWorkLocked(upTo int64, active bool) (*flushWork, error) {
	if err := l.usableLocked(); err != nil {
		return nil, err
	}
	last := len(l.segments) - 1
	if l.flushedTo >= min(upTo, l.leo) && l.firstUnfinishedLocked(l.flushedTo) == last && len(l.snapshots) == 0 && !l.epochs.Unsaved(l.leo) {
		return nil, nil
	}
	if !active {
		return l.segmentsWorkLocked(l.flushedTo, last, l.snapshots)
	}
	return l.segmentsWorkLocked(l.flushedTo, last+1, l.snapshots)
}

// firstUnfinishedLocked returns the index of the first segment that is not both synced and sealed. Segments are
// sealed in order, so the unfinished segments are at the end.
func (l *Log) firstUnfinishedLocked(syncedTo int64) int {
	first := len(l.segments) - 1
	for first > 0 && (!l.segments[first-1].Sealed || l.endLocked(first-1) > syncedTo) {
		first--
	}
	return first
}

// segmentsWorkLocked returns the work for the first count segments, whose records below syncedTo need no sync.
func (l *Log) segmentsWorkLocked(syncedTo int64, count int, snapshots []snapshot) (*flushWork, error) {
	first, to := l.firstUnfinishedLocked(syncedTo), l.leo
	if count < len(l.segments) {
		to = l.segments[count].Base
	}
	w := &flushWork{
		to: to, path: l.path, snapshots: snapshots, dir: l.dirDirty,
		epochs: l.epochs.Entries, hasEpochs: l.epochs.Unsaved(l.leo),
	}
	if first < len(l.segments)-2 {
		w.watchers = &l.longFlush.watchers
	}
	for i := first; i < count; i++ {
		s, closed := l.segments[i], i < len(l.segments)-1
		if s.Size > 0 && l.endLocked(i) > syncedTo {
			h, err := l.openLocked(s)
			if err != nil {
				w.release()
				return nil, err
			}
			h.Retain()
			w.files, w.bases = append(w.files, h), append(w.bases, s.Base)
		}
		if closed && !s.Sealed {
			w.addSeal(s)
		}
	}
	l.dirDirty = false
	return w, nil
}

func (w *flushWork) addSeal(s *segment.Segment) {
	w.seal = append(w.seal, s)
	w.indexes = append(w.indexes, s.Tails())
	w.dir = true
}

// sync does the work. Nothing is locked but syncing. The records come first, because a start takes
// a sealed index or a snapshot as proof of them.
func (l *Log) sync(w *flushWork) error {
	for _, h := range w.files {
		if err := h.Sync(); err != nil {
			return fmt.Errorf("sync %s: %w", w.path, err)
		}
		w.watchers.notify()
	}
	if w.point != nil && !w.dir && !w.hasEpochs && l.parentSynced {
		// The recovery point depends on nothing that follows, so other flushes can continue.
		l.mu.Lock()
		l.raiseRecoveryPointLocked(w.to)
		l.mu.Unlock()
		l.syncing.records.Unlock()
		defer l.syncing.records.Lock()
	}
	if err := l.writeDerived(l.fs, w); canWait(err) {
		w.postponed = true
	} else if err != nil {
		return err
	}
	if w.hasNextStep && !w.postponed && l.syncing.waiting.Load() == 0 {
		w.dirLater = true
		return nil
	}
	if w.dir {
		if err := l.fs.SyncDir(w.path); err != nil {
			return fmt.Errorf("sync directory %s: %w", w.path, err)
		}
		w.watchers.notify()
	}
	return l.syncCreation(w.path, w.parentLater)
}

// writeDerived writes the indexes, producer snapshots and leader epochs of a flush.
func (l *Log) writeDerived(fsys vfs.FS, w *flushWork) error {
	if len(w.indexes)+len(w.snapshots) == 0 && !w.hasEpochs && w.point == nil {
		return nil
	}
	size := smallFilesBytes
	for _, x := range w.indexes {
		size += x.Size()
	}
	if w.point != nil {
		size += w.point.tails.Size() + len(w.point.producers.data)
	}
	for _, snap := range w.snapshots {
		size += len(snap.data)
	}
	if err := l.admitFiles(int64(size)); err != nil {
		return err
	}
	for i, x := range w.indexes {
		x.Synced = w.watchers.notify
		switch err := x.Seal(fsys, w.path); {
		case err == nil:
			w.sealed = append(w.sealed, w.seal[i])
		case errors.Is(err, segment.ErrIndexLost) && l.isDamaged(x.Base):
			// Only its repair or a start can rebuild that index, and the later segments must not wait.
		default:
			return w.indexFailed(x, err)
		}
	}
	for _, snap := range w.snapshots {
		if err := w.writeSnapshot(fsys, snap); err != nil {
			return err
		}
		w.watchers.notify()
	}
	if w.hasEpochs {
		if err := durable.WriteFile(fsys, filepath.Join(w.path, checkpoint.EpochsFile), checkpoint.FormatEpochs(w.epochs)); err != nil {
			return fmt.Errorf("write %s in %s: %w", checkpoint.EpochsFile, w.path, err)
		}
		w.dir, w.hasSavedEpochs = true, true
		w.watchers.notify()
	}
	if w.point != nil {
		return w.writeResumePoint(fsys)
	}
	return nil
}

func (w *flushWork) indexFailed(tails segment.Tails, err error) error {
	if errors.Is(err, segment.ErrIndexLost) {
		w.lost = &tails
	}
	return err
}

func (w *flushWork) writeSnapshot(fsys vfs.FS, snap snapshot) error {
	path := filepath.Join(w.path, segment.FileName(snap.offset, segment.SnapshotSuffix))
	if err := durable.WriteFile(fsys, path, snap.data); err != nil {
		return fmt.Errorf("write producer snapshot %d in %s: %w", snap.offset, w.path, err)
	}
	w.dir = true
	return nil
}

// syncCreation makes durable what creating the log has left to the first flush:
// partition.metadata and the directory's own name. With parentLater the caller
// syncs the directory that it lies in. syncing is held.
func (l *Log) syncCreation(path string, parentLater bool) error {
	if l.parentSynced {
		return nil
	}
	if err := durable.SyncFile(l.fs, filepath.Join(path, checkpoint.PartitionMetadataFile)); err != nil {
		return fmt.Errorf("sync %s in %s: %w", checkpoint.PartitionMetadataFile, path, err)
	}
	if parentLater {
		return nil
	}
	if err := l.fs.SyncDir(filepath.Dir(path)); err != nil {
		return fmt.Errorf("sync directory %s: %w", filepath.Dir(path), err)
	}
	l.parentSynced = true
	return nil
}

func (l *Log) raiseRecoveryPointLocked(to int64) {
	l.flushedTo = max(l.flushedTo, to)
	l.assertOrderLocked()
	l.shared.Flushed(to)
}

// flushedLocked makes the outcome true.
func (l *Log) flushedLocked(w *flushWork) {
	for _, s := range w.sealed {
		s.MarkSealed()
	}
	if w.dirLater {
		l.dirDirty = l.dirDirty || w.dir
	} else {
		l.raiseRecoveryPointLocked(w.to)
	}
	if w.hasSavedEpochs {
		l.epochs.Saved = w.epochs
	}
	if w.postponed {
		return
	}
	if p := w.point; p != nil {
		p.segment.MarkStored(p.tails)
		p.segment.Resumed = p.size
		l.snapshotAt = max(l.snapshotAt, p.producers.offset)
	}
	l.snapshots = l.snapshots[len(w.snapshots):]
	if len(l.snapshots) == 0 {
		l.snapshots = nil
	}
}

// Close makes the log durable, indexes and producer state included, so that
// the next start believes its files, and closes them. Reads that hold a slice
// are not disturbed.
func (l *Log) Close() error { return l.close(l.complete) }

// close closes the log. It calls finish with what is left to make durable, and holds syncing meanwhile.
func (l *Log) close(finish func(*flushWork) error) error {
	l.lockForSealing(true)
	defer l.syncing.Unlock()
	l.mu.Unlock()
	err := l.closeSyncing(finish)
	if errors.Is(err, errClosed) {
		return nil
	}
	l.abandon()
	return err
}

func (l *Log) closeSyncing(finish func(*flushWork) error) error {
	if err := l.finishCut(); err != nil {
		return err
	}
	l.mu.Lock()
	if err := l.usableLocked(); err != nil {
		l.mu.Unlock()
		return err
	}
	s := l.activeLocked()
	s.IndexMaxTimestamp()
	if l.leo > l.snapshotAt {
		l.snapshotLocked(l.leo)
	}
	work, err := l.allWorkLocked()
	if err == nil && !s.Sealed {
		work.addSeal(s)
	}
	l.mu.Unlock()
	if err != nil {
		return err
	}
	defer work.release()
	return finish(work)
}

// allWorkLocked returns the work that makes the whole log durable, even if its records already are.
func (l *Log) allWorkLocked() (*flushWork, error) {
	work, err := l.flushWorkLocked(l.leo, true)
	if err == nil && work == nil {
		work = &flushWork{to: l.leo, path: l.path}
	}
	return work, err
}

// complete does the work and moves the recovery point.
func (l *Log) complete(work *flushWork) error {
	if err := l.sync(work); err != nil {
		return l.fail(err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.flushedLocked(work)
	return nil
}

// abandon closes the files and leaves everything as it is: the log is being
// deleted, or its disk has failed.
func (l *Log) abandon() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	l.shared.Reset()
	l.countProducersLocked()
	for _, s := range l.segments {
		s.Close()
	}
}
