package storage

import (
	"fmt"
	"slices"

	"github.com/klamm/klamm/internal/logfile/durable"
	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/storage/vfs"
)

// loadSnapshotsLocked removes the producer snapshots that are spare, or above the log end offset.
func (l *Log) loadSnapshotsLocked(entries []vfs.Entry) error {
	offsets := segment.Offsets(entries, segment.SnapshotSuffix)
	if len(offsets) > 0 && slices.Max(offsets) > l.leo {
		if err := l.dropSnapshotsLocked(l.leo); err != nil {
			return err
		}
	}
	offsets = slices.DeleteFunc(offsets, func(at int64) bool { return at > l.leo })
	// Recovery has given up the index entries of the resume points after its own.
	var outdated, valid []int64
	for _, at := range offsets {
		if l.damage.resumedAt > 0 && at > l.damage.resumedAt && !l.isBaseLocked(at) {
			outdated, l.dirDirty = append(outdated, at), true
		} else {
			valid = append(valid, at)
		}
	}
	return l.removeSnapshots(append(outdated, l.spareSnapshotsLocked(valid, l.opts.RecoveryPoint, l.opts.highWatermark)...))
}

func (l *Log) isBaseLocked(offset int64) bool {
	i := l.segmentIndexLocked(offset)
	return i >= 0 && l.segments[i].Base == offset
}

// spareSnapshotsLocked returns those of the ascending offsets that are neither a segment's base, nor
// the newest, nor the newest at or below one of the limits. Recovery begins below the recovery point,
// and a truncation can reach down to the high watermark.
func (l *Log) spareSnapshotsLocked(offsets []int64, limits ...int64) (spare []int64) {
	for i := 0; i < len(offsets)-1; i++ {
		at, next := offsets[i], offsets[i+1]
		wanted := slices.ContainsFunc(limits, func(limit int64) bool { return at <= limit && limit < next })
		if at < l.segments[0].Base || (!wanted && !l.isBaseLocked(at)) {
			spare = append(spare, at)
		}
	}
	return spare
}

func (l *Log) removeSnapshots(offsets []int64) error {
	for _, at := range offsets {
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

// rebuiltFrom has the segments whose transaction indexes need a replay, each with the offset from
// which it lacks the markers.
type rebuiltFrom map[*segment.Segment]int64

func (r rebuiltFrom) hasWhole(s *segment.Segment) bool {
	from, ok := r[s]
	return ok && from == s.Base
}

// addAbortedLocked adds a replayed abort to its segment, if that lacks it.
func (l *Log) addAbortedLocked(t producer.AbortedTxn, rebuilt rebuiltFrom) error {
	s := l.segments[l.segmentIndexLocked(t.LastOffset)]
	if from, ok := rebuilt[s]; !ok || t.LastOffset < from {
		return nil
	}
	s.Aborted, rebuilt[s] = append(s.Aborted, t), t.LastOffset+1
	if l.damage.loaded || len(s.Aborted)%(maxRecoveredTails/producer.TxnEntrySize) != 0 || l.admitFiles(maxRecoveredTails) != nil {
		return nil
	}
	if err := s.StoreAborted(&durable.Staged{FS: l.fs}, l.path); !canWait(err) {
		return err
	}
	return nil
}

// replayProducersLocked sets the producer state to that before end, starting at a snapshot
// that is not above from. The segments in rebuilt get their aborted transactions.
func (l *Log) replayProducersLocked(from, end int64, rebuilt rebuiltFrom) error {
	return l.replayListedLocked(nil, from, end, rebuilt)
}

// replayListedLocked is replayProducersLocked for a caller that has listed the log's directory.
func (l *Log) replayListedLocked(entries []vfs.Entry, from, end int64, rebuilt rebuiltFrom) error {
	h := l.historyLocked(l.openSegmentLocked)
	h.Listing = entries
	h.Rejected = func(path string, reason error) error {
		l.log.Warn().Err(reason).Str("path", path).Msg("producer snapshot is corrupt, using an older one")
		return durable.Remove(l.fs, path)
	}
	if l.opts.producerLimit != nil {
		h.Expire = l.expireReplayedLocked
	}
	if !l.damage.loaded {
		h.HighWatermark = l.opts.highWatermark
		h.Source = l.owner.countReplay(h.Source)
	}
	restored, err := h.Restore(from, end, func(t producer.AbortedTxn) error { return l.addAbortedLocked(t, rebuilt) })
	if l.inspectLocked(err) {
		return l.replayProducersLocked(from, end, rebuilt)
	}
	if err == nil {
		l.setProducersLocked(restored)
	}
	return err
}

// setProducersLocked replaces the producer state with one for the log end offset.
func (l *Log) setProducersLocked(r segment.Restored) {
	l.producers, l.snapshotAt, l.endedFrom = r.State, r.Snapshot, r.EndedFrom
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
	rebuilt := rebuiltFrom{}
	for _, s := range l.segments {
		if s.Base >= base && !s.Sealed {
			s.ForgetAborted()
			l.noteReindexedLocked(s)
			rebuilt[s] = s.Base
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
