package storage

import (
	"fmt"

	"github.com/klamm/klamm/internal/logfile/durable"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol"
)

// AdvanceLogStart raises the first offset that can be read (DeleteRecords,
// retention). At or below the present one it does nothing. The records go with
// their segments (DeleteSegmentsBelowStart); the offset itself is durable with
// SaveLogStart, or the next checkpoint.
func (l *Log) AdvanceLogStart(offset int64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usableLocked(); err != nil {
		return err
	}
	if offset > l.leo {
		return protocol.Errorf(protocol.ErrOffsetOutOfRange, "offset %d is above the log end %d", offset, l.leo)
	}
	l.decideStartLocked(offset)
	return nil
}

// SaveLogStart makes the log start durable, together with those of the other logs
// in the directory: records that somebody was told are gone do not come back.
func (l *Log) SaveLogStart() error {
	switch starts := l.startsToSave(); {
	case l.opts.saveStarts != nil:
		return l.opts.saveStarts(starts)
	case l.opts.SaveLogStart != nil && starts.checkpoint > 0:
		return l.opts.SaveLogStart(starts.checkpoint)
	}
	return nil
}

// DeleteSegmentsBelowStart removes the segments that lie below the log start
// altogether, the oldest first, with their producer snapshots, and returns how
// many. The active segment stays. Reads that are under way keep their bytes.
func (l *Log) DeleteSegmentsBelowStart() (int, error) {
	l.syncing.Lock()
	defer l.syncing.Unlock()
	l.mu.Lock()
	below, due := l.localStartLocked(), len(l.segments) > 1 && l.segments[1].Base <= l.localStartLocked()
	due = due || l.hasUnsavedDroppedEpochsLocked() // an earlier removal has not made room for them
	l.mu.Unlock()
	if !due {
		return 0, l.Err()
	}
	removed := 0
	err := l.withSavedStart(func() (err error) {
		removed, err = l.deleteSegmentsBelow(below)
		return err
	})
	return removed, err
}

// withSavedStart saves the log start offset before it removes files, or else the next start would
// take them for lost. On a full volume only the removal can make room, so it comes first.
func (l *Log) withSavedStart(remove func() error) error {
	unsaved := l.SaveLogStart()
	if unsaved != nil && !isFull(unsaved) {
		return unsaved
	}
	if err := remove(); err != nil || unsaved == nil {
		return err
	}
	if err := l.SaveLogStart(); !isFull(err) {
		return err
	}
	return nil
}

// mayDeleteFirstLocked reports whether the first segment is closed, ends at or below an offset, and is not held.
// A full volume overrides the hold.
func (l *Log) mayDeleteFirstLocked(offset int64) bool {
	if len(l.segments) == 1 || l.segments[1].Base > offset {
		return false
	}
	return l.segments[0] != l.held || l.owner.Full()
}

// deleteSegmentsBelow removes the closed segments that end at or below an offset. The caller holds syncing.
func (l *Log) deleteSegmentsBelow(offset int64) (int, error) {
	removed := 0
	for {
		// On a full volume only a removal can make room for the epochs, so each one is followed by another attempt.
		if err := l.saveDroppedEpochs(); err != nil && !isFull(err) {
			return removed, err
		}
		l.mu.Lock()
		if err := l.usableLocked(); err != nil || !l.mayDeleteFirstLocked(offset) {
			l.mu.Unlock()
			if removed > 0 && err == nil {
				err = l.syncRemoval()
			}
			return removed, err
		}
		s, path, offloads := l.segments[0], l.path, l.segments[1].Base > l.logStart
		l.segments = l.segments[1:]
		s.Close()
		l.mu.Unlock()
		if err := segment.RemoveFiles(l.fs, path, s.Base); err != nil {
			return removed, l.fail(fmt.Errorf("remove segment %d of %s: %w", s.Base, path, err))
		}
		if err := durable.Remove(l.fs, l.file(s.Base, segment.SnapshotSuffix)); err != nil {
			return removed, l.fail(fmt.Errorf("remove producer snapshot %d of %s: %w", s.Base, path, err))
		}
		removed++
		// No checkpoint hides the hole that a power loss could leave between offloaded segments.
		if offloads {
			if err := l.syncRemoval(); err != nil {
				return removed, err
			}
		}
	}
}

// syncRemoval makes durable that the oldest segments are gone. Until then the
// checkpoint names the log start, since a power cut may bring them back.
func (l *Log) syncRemoval() error {
	l.mu.Lock()
	path, base := l.path, l.segments[0].Base
	l.mu.Unlock()
	if err := l.fs.SyncDir(path); err != nil {
		return l.fail(fmt.Errorf("sync directory %s: %w", path, err))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.oldest = base
	return nil
}

// logStarts are the offsets that a log directory saves for a log. An offset of 0 needs no entry.
type logStarts struct {
	// checkpoint is for Kafka's file, which omits a log that begins with its first segment, unless it is tiered.
	checkpoint int64
	// decided is for klamm's copy.
	decided recordedStart
}

// recordedStart is an entry in klamm's copy of the log start offsets. It is the offset, negated while
// no leader has confirmed it.
type recordedStart int64

func newRecordedStart(offset int64, confirmed bool) recordedStart {
	if confirmed {
		return recordedStart(offset)
	}
	return recordedStart(-offset)
}

func (r recordedStart) offset() int64 { return int64(max(r, -r)) }

// confirmedOffset returns the offset, or 0 if it is unconfirmed.
func (r recordedStart) confirmedOffset() int64 { return int64(max(r, 0)) }

func (l *Log) startsToSave() logStarts {
	l.mu.Lock()
	defer l.mu.Unlock()
	starts := logStarts{decided: newRecordedStart(l.decidedStartLocked(), !l.start.unconfirmed)}
	if len(l.segments) > 0 && (l.logStart > l.oldest || l.tieredLocked()) {
		starts.checkpoint = l.logStart
	}
	return starts
}
