package storage

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/vfs"
)

// Incomplete reports whether the log may lack records that it once had at its end: recovery
// has cut off more than a torn last batch, the log ended below a checkpoint, or its last
// segments are gone. It stays set across restarts and directory moves until MarkComplete.
func (l *Log) Incomplete() bool { return l.incomplete.Load() }

// MarkIncomplete durably sets Incomplete. After an error it is set in memory only, and the
// caller should try again. If the mark is durable already, MarkIncomplete does not wait for a flush.
func (l *Log) MarkIncomplete() error {
	if l.incompleteSaved.Load() {
		return l.Err()
	}
	l.syncing.Lock()
	defer l.syncing.Unlock()
	l.incomplete.Store(true)
	if err := l.Err(); err != nil {
		return err
	}
	return l.writeFailed(l.saveIncomplete())
}

// MarkComplete durably clears Incomplete. It first syncs the log, so that a power loss cannot
// take the records that made it complete again. It is free if the log is not incomplete.
func (l *Log) MarkComplete() error {
	if !l.Incomplete() {
		return nil
	}
	if err := l.Flush(l.LEO()); err != nil {
		return err
	}
	l.syncing.Lock()
	defer l.syncing.Unlock()
	if err := l.Err(); err != nil {
		return err
	}
	// A checkpoint above the log end offset would mark the log again at the next start.
	if l.opts.BeforeTruncate != nil {
		if err := l.opts.BeforeTruncate(l.LEO()); err != nil {
			return err
		}
	}
	l.incompleteSaved.Store(false)
	err := sidefile.Incomplete.RemoveUnsynced(l.fs, l.path)
	if err == nil {
		err = l.fs.SyncDir(l.path)
	}
	l.incomplete.Store(err != nil)
	return l.writeFailed(err)
}

// inheritIncomplete gives a future replica the mark of the log that it replaces.
func (l *Log) inheritIncomplete(source *Log) error {
	if source.Incomplete() {
		return l.MarkIncomplete()
	}
	return l.MarkComplete()
}

// saveIncomplete creates sidefile.Incomplete. The caller holds syncing or is opening the log.
func (l *Log) saveIncomplete() error {
	if l.incompleteSaved.Load() {
		return nil
	}
	if err := l.createMark(sidefile.Incomplete); err != nil {
		return fmt.Errorf("mark %s as incomplete: %w: %w", l.path, protocol.ErrKafkaStorageError, err)
	}
	l.incompleteSaved.Store(true)
	return nil
}

// createMark durably creates a file of which only the name counts, even on a full volume.
func (l *Log) createMark(mark sidefile.File) error {
	err := mark.CreateUnsynced(l.fs, l.path)
	if isFull(err) && l.renameIndexTo(mark.Path(l.path)) {
		err = nil
	}
	if err == nil {
		err = l.fs.SyncDir(l.path)
	}
	return err
}

// renameIndexTo creates a file on a volume that has no room for even an empty one. It gives up
// an offset index, which is rebuilt when it is found missing.
func (l *Log) renameIndexTo(path string) bool {
	entries, _ := l.fs.ReadDir(l.path) // the caller reports the full volume
	i := slices.IndexFunc(entries, func(e vfs.Entry) bool { return strings.HasSuffix(e.Name, segment.IndexSuffix) })
	return i >= 0 && l.fs.Rename(filepath.Join(l.path, entries[i].Name), path) == nil
}

// foundIncompleteLocked marks a log that is being opened, before the evidence is removed. Only
// replicas are marked: Raft completes the metadata log.
func (l *Log) foundIncompleteLocked(reason string) error {
	if !l.opts.KeepDamage {
		return nil
	}
	if !l.incomplete.Swap(true) {
		l.log.Warn().Str("path", l.path).Str("reason", reason).Msg("log may have lost records at its end; it counts as incomplete until it is in the ISR again")
	}
	return l.saveIncomplete()
}

// checkLastSegmentLocked reads the mark, and sets it if the last segment's log file is gone.
func (l *Log) checkLastSegmentLocked(entries []vfs.Entry) error {
	isMarked := sidefile.Incomplete.IsAmong(entries)
	l.incomplete.Store(isMarked)
	l.incompleteSaved.Store(isMarked)
	last := func(suffix string) int64 { return slices.Max(append(segment.Offsets(entries, suffix), -1)) }
	if base := last(segment.LogSuffix); base < 0 || base < max(last(segment.IndexSuffix), last(segment.TimeIndexSuffix)) {
		return l.foundIncompleteLocked("its last segment is missing")
	}
	return nil
}

// checkEndLocked marks the log if its batches end below an offset that it is known to have reached.
func (l *Log) checkEndLocked(entries []vfs.Entry) error {
	snapshots := segment.Offsets(entries, segment.SnapshotSuffix)
	if reached := slices.Max(append(snapshots, l.opts.RecoveryPoint, l.opts.highWatermark)); l.leo < reached {
		return l.foundIncompleteLocked(fmt.Sprintf("it ends at offset %d, but had reached %d", l.leo, reached))
	}
	// After a crash, nothing says how many records the damaged bytes at the end held.
	s := l.activeLocked()
	if ranges := l.damage.ranges[s]; !l.opts.Clean && len(ranges) > 0 && ranges[len(ranges)-1].End == s.Size {
		return l.foundIncompleteLocked("its last batch is damaged")
	}
	return nil
}
