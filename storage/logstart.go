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
	if offset > l.logStart {
		l.logStart = offset
		l.epochs.TruncateFromStart(offset)
	}
	return nil
}

// SaveLogStart makes the log start durable, together with those of the other logs
// in the directory: records that somebody was told are gone do not come back.
func (l *Log) SaveLogStart() error {
	start, named := l.checkpointStart()
	if !named || l.opts.SaveLogStart == nil {
		return nil
	}
	return l.opts.SaveLogStart(start)
}

// DeleteSegmentsBelowStart removes the segments that lie below the log start
// altogether, the oldest first, with their producer snapshots, and returns how
// many. The active segment stays. Reads that are under way keep their bytes.
func (l *Log) DeleteSegmentsBelowStart() (int, error) {
	l.syncing.Lock()
	defer l.syncing.Unlock()
	removed := 0
	for {
		l.mu.Lock()
		if err := l.usableLocked(); err != nil || len(l.segments) == 1 || l.segments[1].Base > l.localStartLocked() || l.segments[0] == l.held && !l.owner.Full() {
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
		// No checkpoint hides the hole that a power loss could leave between offloaded segments.
		if removed++; offloads {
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

// checkpointStart returns the offset for the log-start checkpoint, and whether
// the checkpoint must name it. Otherwise it is the first segment's base, or 0 in a tiered log.
func (l *Log) checkpointStart() (int64, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.logStart, len(l.segments) > 0 && (l.logStart > l.oldest || l.logStart > 0 && l.tieredLocked())
}
