package storage

import (
	"fmt"
	"slices"

	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/storage/vfs"
)

// A resume point is what Close leaves, without closing: synced records, their index entries, and a
// producer snapshot. It frees the indexes' memory. Recovery (resume.go) and truncations begin there,
// and so cost only the later writes. resume_queue.go decides when a log gets one.

// resumePoint is the part of a flush that concerns the active segment.
type resumePoint struct {
	segment   *segment.Segment
	size      int64
	tails     segment.Tails
	producers snapshot
}

// TakeResumePoint takes a resume point at the log end offset, while appends continue. A Store does
// this for its own logs. For others, see LogOptions.Resume.
func (l *Log) TakeResumePoint() error {
	if err := l.flush(true, l.resumeWorkLocked); err != nil {
		return err
	}
	if q := l.opts.resumes; q != nil {
		q.taken.Store(true)
	}
	return l.pruneSnapshots()
}

func (l *Log) resumeWorkLocked() (*flushWork, error) {
	s := l.activeLocked()
	// After a truncation within a batch, a start could not find the log end offset in the segment.
	if err := l.usableLocked(); err != nil || l.cutting || s.Sealed || s.Size == 0 || s.Next != l.leo {
		return l.flushWorkLocked(s.Base, false)
	}
	if s.Stale {
		if err := l.unsealLocked(s); err != nil {
			return nil, err
		}
	}
	work, err := l.allWorkLocked()
	if err != nil {
		return nil, err
	}
	work.point = &resumePoint{s, s.Size, s.Tails(), snapshot{l.leo, producer.AppendSnapshot(nil, l.producers)}}
	return work, nil
}

// writeResumePoint writes the snapshot last, because it stands for all the rest.
func (w *flushWork) writeResumePoint(fsys vfs.FS) error {
	if err := w.point.tails.Append(fsys, w.path); err != nil {
		return w.indexFailed(w.point.tails, err)
	}
	// After a power loss, a transaction index without its name would look like a segment without aborts.
	if w.point.tails.CreatesTxnIndex() {
		if err := fsys.SyncDir(w.path); err != nil {
			return fmt.Errorf("sync directory %s: %w", w.path, err)
		}
	}
	return w.writeSnapshot(fsys, w.point.producers)
}

// pruneSnapshots removes the snapshots of the resume points that later ones have replaced.
func (l *Log) pruneSnapshots() error {
	l.syncing.derived.Lock()
	defer l.syncing.derived.Unlock()
	if err := l.Err(); err != nil {
		return err
	}
	offsets, err := listSnapshots(l.fs, l.path)
	if err != nil {
		return l.writeFailed(err)
	}
	limits := l.resumeLimits(offsets)
	l.mu.Lock()
	spare := l.spareSnapshotsLocked(offsets, limits...)
	l.mu.Unlock()
	return l.writeFailed(l.removeSnapshots(spare))
}

// resumeLimits returns the offsets that need a snapshot at or below them, given those of all snapshots.
func (l *Log) resumeLimits(offsets []int64) []int64 {
	if l.opts.resumes == nil {
		// The caller keeps the recovery point, which may not have reached the newest snapshot yet.
		return offsets[max(len(offsets)-2, 0):]
	}
	var saved LogOptions
	l.owner.applySaved(l.opts.partition, &saved)
	highWatermark := l.owner.savedHighWatermark(l.opts.partition)
	limits := []int64{saved.RecoveryPoint, highWatermark}
	// A high watermark that always lags must still reach a newer snapshot.
	if next, _ := slices.BinarySearch(offsets, highWatermark+1); next < len(offsets) {
		limits = append(limits, offsets[next])
	}
	return limits
}

// unresumedLocked returns how many bytes a crash would leave to be scanned, and the memory of their
// index entries.
func (l *Log) unresumedLocked() (scanBytes, indexBytes int64) {
	for _, s := range slices.Backward(l.segments) {
		if s.Sealed {
			break
		}
		scanBytes += s.Size - s.Resumed
		indexBytes += int64(s.TailBytes())
	}
	return scanBytes, indexBytes
}
