package storage

import (
	"slices"
	"sync"
)

// A flush is long if several closed segments are unsynced, as after a crash. Their number has no limit, so the flush
// takes one segment in each step, and releases syncing after a step if another operation waits for that lock. A
// deletion, a truncation or a change of the replica's role then waits for only a segment or two.

type longFlush struct {
	// running is held for all steps, so that flushes do not interrupt each other.
	running  sync.Mutex
	watchers flushWatchers
}

// flushOldSegments makes the closed segments durable, except for the last. It leaves the segments that are closed
// meanwhile to the caller, so that it ends even if appends are faster than syncs.
func (l *Log) flushOldSegments() error {
	l.mu.Lock()
	limit := l.activeLocked().Base
	isLong := l.isOldLocked(l.firstUnsyncedLocked(l.flushedTo), limit)
	l.mu.Unlock()
	if !isLong {
		return nil
	}
	l.longFlush.running.Lock()
	defer l.longFlush.running.Unlock()
	for {
		if isDone, err := l.flushUntilContended(limit); isDone || err != nil {
			return err
		}
	}
}

// flushUntilContended does steps while it holds syncing. Only the last of these steps syncs the directory and raises
// the recovery point.
func (l *Log) flushUntilContended(limit int64) (isDone bool, err error) {
	l.lockForSealing(false)
	defer l.syncing.Unlock()
	for syncedTo := l.flushedTo; ; {
		work, err := l.stepLocked(syncedTo, limit)
		l.mu.Unlock()
		if err != nil || work == nil {
			return true, err
		}
		if err := l.finishFlush(work); err != nil || !work.dirLater {
			// After a postponement, each further step would try the same files again.
			return work.postponed || !work.hasNextStep, err
		}
		syncedTo = work.to
		l.mu.Lock()
	}
}

// stepLocked returns the work for the first segment that has records above syncedTo, or nil if that segment is not old.
func (l *Log) stepLocked(syncedTo, limit int64) (*flushWork, error) {
	i := l.firstUnsyncedLocked(syncedTo)
	if err := l.usableLocked(); err != nil || !l.isOldLocked(i, limit) {
		return nil, err
	}
	to, snapshots := l.endLocked(i), l.snapshots
	// A start takes a snapshot as proof of the records below it.
	if later := slices.IndexFunc(snapshots, func(s snapshot) bool { return s.offset > to }); later >= 0 {
		snapshots = snapshots[:later]
	}
	work, err := l.segmentsWorkLocked(syncedTo, i+1, snapshots)
	if err != nil {
		return nil, err
	}
	work.hasNextStep = l.isOldLocked(i+1, limit)
	return work, nil
}

// firstUnsyncedLocked returns the index of the first segment that ends above syncedTo, or that of the active segment.
func (l *Log) firstUnsyncedLocked(syncedTo int64) int {
	first := len(l.segments) - 1
	for first > 0 && l.endLocked(first-1) > syncedTo {
		first--
	}
	return first
}

// isOldLocked reports whether a segment is closed and ends below limit.
func (l *Log) isOldLocked(i int, limit int64) bool {
	return i < len(l.segments)-1 && l.endLocked(i) < limit
}

// WatchLongFlush calls progress whenever a flush has completed a file while several closed segments were waiting for
// it, as after a crash. That lets a caller of Flush distinguish a long flush from a hanging disk. The calls do not
// overlap, and none follows the return of stop. progress must not block or call the log.
func (l *Log) WatchLongFlush(progress func()) (stop func()) {
	w := &l.longFlush.watchers
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.all == nil {
		w.all = map[*func()]struct{}{}
	}
	w.all[&progress] = struct{}{}
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.all, &progress)
	}
}

type flushWatchers struct {
	mu  sync.Mutex // a leaf
	all map[*func()]struct{}
}

// notify does nothing for a nil receiver.
func (w *flushWatchers) notify() {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for progress := range w.all {
		(*progress)()
	}
}
