package storage

import (
	"fmt"
	"slices"

	"github.com/klamm/klamm/internal/logfile/durable"
	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/storage/vfs"
)

// loadSnapshotsLocked removes the snapshots of producers that nothing needs:
// those above the log end, and those at no segment's base but the newest.
func (l *Log) loadSnapshotsLocked(entries []vfs.Entry) error {
	offsets := segment.Offsets(entries, segment.SnapshotSuffix)
	if len(offsets) > 0 && slices.Max(offsets) > l.leo {
		if err := l.dropSnapshotsLocked(l.leo); err != nil {
			return err
		}
	}
	offsets = slices.DeleteFunc(offsets, func(at int64) bool { return at > l.leo })
	for i, at := range offsets {
		j := l.segmentIndexLocked(at)
		if i == len(offsets)-1 || j >= 0 && l.segments[j].Base == at {
			continue
		}
		if err := durable.Remove(l.fs, l.file(at, segment.SnapshotSuffix)); err != nil {
			return err
		}
	}
	return nil
}

// listSnapshots returns the offsets of the producer snapshots, ascending.
func listSnapshots(fsys vfs.FS, path string) ([]int64, error) {
	entries, err := fsys.ReadDir(path)
	return segment.Offsets(entries, segment.SnapshotSuffix), err
}

// replayProducersLocked sets the producer state to that before end, starting at a snapshot
// that is not above from. The segments in rebuilt get their aborted transactions.
func (l *Log) replayProducersLocked(from, end int64, rebuilt map[*segment.Segment]bool) error {
	return l.replayListedLocked(nil, from, end, rebuilt)
}

// replayListedLocked is replayProducersLocked for a caller that has listed the log's directory.
func (l *Log) replayListedLocked(entries []vfs.Entry, from, end int64, rebuilt map[*segment.Segment]bool) error {
	h := l.historyLocked(l.openSegmentLocked)
	h.Listing = entries
	h.Rejected = func(path string, reason error) error {
		l.log.Warn().Err(reason).Str("path", path).Msg("producer snapshot is corrupt, using an older one")
		return durable.Remove(l.fs, path)
	}
	restored, err := h.Restore(from, end, func(t producer.AbortedTxn) {
		if s := l.segments[l.segmentIndexLocked(t.LastOffset)]; rebuilt[s] {
			s.Aborted = append(s.Aborted, t)
		}
	})
	if l.inspectLocked(err) {
		for s := range rebuilt {
			s.Aborted = nil
		}
		return l.replayProducersLocked(from, end, rebuilt)
	}
	if err == nil {
		l.setProducersLocked(restored)
	}
	return err
}

// setProducersLocked replaces the producer state with one for the log end offset.
func (l *Log) setProducersLocked(r segment.Restored) {
	l.producers, l.snapshotAt, l.endedFrom = r.State, r.Snapshot, 0
	if r.Transactional {
		l.endedFrom = r.Snapshot
	}
	l.auditBelow = min(l.auditBelow, l.leo)
	l.replays++
	l.damage.noteReplay(r.Snapshot, l.leo)
	l.countProducersLocked()
}

// rederiveLocked derives the producer state anew after the batches of the segment at base
// were replaced. Audits correct the transaction indexes on disk. The caller holds syncing.
func (l *Log) rederiveLocked(base int64) error {
	if err := l.dropSnapshotsLocked(base); err != nil {
		return err
	}
	rebuilt := map[*segment.Segment]bool{}
	for _, s := range l.segments {
		if s.Base >= base && !s.Sealed {
			s.Aborted, rebuilt[s] = nil, true
		}
	}
	l.auditBelow = l.leo
	return l.replayProducersLocked(base, l.leo, rebuilt)
}

// dropSnapshotsLocked removes the producer snapshots above an offset.
func (l *Log) dropSnapshotsLocked(offset int64) error {
	l.snapshots = slices.DeleteFunc(l.snapshots, func(s snapshot) bool { return s.offset > offset })
	offsets, err := listSnapshots(l.fs, l.path)
	if err != nil {
		return l.failLocked(err)
	}
	for _, at := range offsets {
		if at <= offset {
			continue
		}
		if err := durable.Remove(l.fs, l.file(at, segment.SnapshotSuffix)); err != nil {
			return l.failLocked(fmt.Errorf("remove producer snapshot %d in %s: %w", at, l.path, err))
		}
		l.dirDirty = true
	}
	return nil
}
