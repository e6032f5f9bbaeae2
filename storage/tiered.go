package storage

import (
	"fmt"
	"path/filepath"
	"slices"

	"github.com/klamm/klamm/internal/logfile/durable"
	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/internal/checkpoint"
)

// A tiered log begins before its first segment (KIP-405). It keeps the log start offset and the
// leader epochs of the records that exist only in remote storage. If their files are lost, the log
// start offset falls to 0 and never rises, because a rise would delete the remote records.

// EpochEntry is a leader epoch and its first offset.
type EpochEntry = checkpoint.EpochEntry

// LocalLogStartOffset returns the first offset that can be read from this disk.
func (l *Log) LocalLogStartOffset() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.localStartLocked()
}

// localStartLocked is for code that reads or removes local files. logStart is the first offset of
// the partition.
func (l *Log) localStartLocked() int64 { return max(l.logStart, l.offloadedTo) }

// HasOffloaded reports whether the log has removed or skipped records because remote storage had them.
func (l *Log) HasOffloaded() bool { return l.offloaded.Load() }

func (l *Log) tieredLocked() bool { return l.cfg.Tiered || l.HasOffloaded() }

// retentionMsLocked suspends retention by age while the oldest records are remote. Those may have
// later timestamps than the local ones.
func (l *Log) retentionMsLocked() int64 {
	if l.offloadedTo > l.logStart {
		return -1
	}
	return l.cfg.RetentionMs
}

// Epochs returns the history of leader epochs, which the caller must not modify.
func (l *Log) Epochs() []EpochEntry {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clip(l.epochs.Entries)
}

// RestoreEpochs adds those entries of a matching history that precede the log's own. A rebuilt
// checkpoint lacks the epochs of remote records.
func (l *Log) RestoreEpochs(history []EpochEntry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	known := l.localStartLocked()
	if len(l.epochs.Entries) > 0 {
		known = min(known, l.epochs.Entries[0].Start)
	}
	l.adoptEpochsLocked(history, l.logStart, known)
}

// adoptEpochsLocked makes the log's epochs begin with the part of a history that describes the offsets from up to
// to (exclusive). An empty range changes nothing.
func (l *Log) adoptEpochsLocked(history []EpochEntry, from, to int64) {
	if from < to {
		l.epochs.Replace(0, to, EpochsBetween(history, from, to))
	}
}

// EpochsBetween returns the part of a history that describes the offsets from up to to (exclusive).
func EpochsBetween(history []EpochEntry, from, to int64) []EpochEntry {
	epochs := checkpoint.Epochs{Entries: history}
	epochs.TruncateFromStart(from)
	epochs.TruncateFromEnd(to)
	return epochs.Entries
}

// EpochAt returns the epoch of an offset in a history, or −1.
func EpochAt(history []EpochEntry, offset int64) protocol.LeaderEpoch {
	return (&checkpoint.Epochs{Entries: history}).EpochFor(offset)
}

// SegmentExtent describes a local segment. End is exclusive.
type SegmentExtent struct{ Base, End, Bytes int64 }

// SegmentExtents returns the segments from the local log start offset on. The last is the active one.
func (l *Log) SegmentExtents() (all []SegmentExtent) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := max(l.segmentIndexLocked(l.localStartLocked()), 0); i < len(l.segments); i++ {
		all = append(all, SegmentExtent{l.segments[i].Base, l.endLocked(i), l.segments[i].Size})
	}
	return all
}

// SegmentTime returns the time in ms from which the age of the segment with an offset counts: its
// largest timestamp, or its last write if it has none or that lies in the future.
func (l *Log) SegmentTime(offset int64) (int64, error) {
	l.mu.Lock()
	s := l.segments[max(l.segmentIndexLocked(offset), 0)]
	l.mu.Unlock()
	if err := l.confirmMaxTimestamp(s); err != nil {
		return 0, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usableLocked(); err != nil {
		return 0, err
	}
	s = l.segments[max(l.segmentIndexLocked(offset), 0)] // it may have been removed
	newest, err := l.newestLocked(s)
	if err != nil || newest <= l.now().UnixMilli() {
		return newest, err
	}
	info, err := l.fs.Stat(l.file(s.Base, segment.LogSuffix))
	return info.Modified.UnixMilli(), err
}

// Offload removes the closed segments that end at or below an offset, and keeps the log start
// offset. The caller has confirmed that remote storage holds their records, the last of them in
// lastEpoch. Offload does nothing if the log has changed since.
func (l *Log) Offload(end int64, lastEpoch protocol.LeaderEpoch) error {
	if err := l.flushClosed(); err != nil { // the epochs, and the producer snapshot at end
		return err
	}
	l.syncing.Lock()
	err := l.markOffloaded()
	if err == nil {
		err = l.maybeReplaceStaleEpochs(end)
	}
	l.mu.Lock()
	if i := l.segmentIndexLocked(end); err == nil && i > 0 && l.cfg.Tiered && end <= l.leo && l.agreesLocked(end, lastEpoch) {
		l.offloadedTo = max(l.offloadedTo, l.segments[i].Base)
	}
	l.mu.Unlock()
	l.syncing.Unlock()
	if err == nil {
		_, err = l.DeleteSegmentsBelowStart()
	}
	return err
}

// maybeReplaceStaleEpochs saves the leader epochs below an offset if a full volume has made a flush postpone them.
// After an offload, a start has no batches from which to correct a stale checkpoint. A missing checkpoint does no such
// harm, because RestoreEpochs takes its entries from remote storage. The caller holds syncing.
func (l *Log) maybeReplaceStaleEpochs(end int64) error {
	return l.saveEpochsIf(func() bool { return l.epochs.Unsaved(end) })
}

// agreesLocked reports whether the log has no other history below end than one that ends in lastEpoch.
// A log whose start has moved back knows no epoch for the batches that it still lacks.
func (l *Log) agreesLocked(end int64, lastEpoch protocol.LeaderEpoch) bool {
	epoch := l.epochs.EpochFor(end - 1)
	return epoch == lastEpoch || (epoch < 0 && end <= l.missingStartEndLocked())
}

// markOffloaded creates sidefile.Tiered. The caller holds syncing.
func (l *Log) markOffloaded() error {
	if err := l.Err(); err != nil || l.HasOffloaded() {
		return err
	}
	err := l.createMark(sidefile.Tiered)
	l.offloaded.Store(err == nil)
	return l.writeFailed(err)
}

// usesRemote reports whether the log is tiered, or still begins in remote storage.
func (l *Log) usesRemote() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.cfg.Tiered || l.offloadedTo > l.logStart
}

// releasedLocked reports whether the log has given up its remote records, and still has sidefile.Tiered.
func (l *Log) releasedLocked() bool {
	return l.HasOffloaded() && !l.cfg.Tiered && l.offloadedTo <= l.logStart
}

// settleTieredStart removes sidefile.Tiered once such a log begins where its leader's does. It saves the
// log start offset first, or else the next start would take those records for lost.
func (l *Log) settleTieredStart() error {
	l.mu.Lock()
	settled := l.releasedLocked() && !(l.start.follows && l.start.unconfirmed) && l.missingStartEndLocked() == l.logStart
	l.mu.Unlock()
	if !settled {
		return nil
	}
	if err := l.SaveLogStart(); isFull(err) {
		return nil // the next pass tries again
	} else if err != nil {
		return err
	}
	l.syncing.Lock()
	defer l.syncing.Unlock()
	if err := l.Err(); err != nil || l.usesRemote() {
		return err
	}
	l.offloaded.Store(false)
	return l.writeFailed(sidefile.Tiered.RemoveUnsynced(l.fs, l.path))
}

// RemotePrefix is what a log keeps of the records from LogStartOffset up to End that it does not hold.
type RemotePrefix struct {
	LogStartOffset, End int64
	Epochs              []EpochEntry
	Producers           []byte // the producer snapshot at End
}

// RemotePrefix describes the records below the local log start offset.
func (l *Log) RemotePrefix() (p RemotePrefix, err error) {
	l.mu.Lock()
	p = RemotePrefix{LogStartOffset: l.logStart, End: l.localStartLocked(), Epochs: l.epochs.Entries}
	l.mu.Unlock()
	p.Producers, err = l.ProducerSnapshot(p.End)
	return p, err
}

// ProducerSnapshot returns the producer state before a local offset, in Kafka's format.
func (l *Log) ProducerSnapshot(offset int64) ([]byte, error) {
	restored, err := l.restoreProducers(offset, offset)
	if err != nil {
		return nil, l.walkFailed(err)
	}
	if start := l.LocalLogStartOffset(); offset < start {
		return nil, protocol.Errorf(protocol.ErrOffsetOutOfRange, "offset %d is below the local log start offset %d", offset, start)
	}
	return producer.AppendSnapshot(nil, restored.State), nil
}

// RestartAfter removes all records, and continues at the end of a prefix, durably. A crash leaves
// that result, an empty log at the prefix's start, or a first part of the old log. The caller has
// stopped appending.
func (l *Log) RestartAfter(p RemotePrefix) error {
	if p.End <= p.LogStartOffset {
		return l.TruncateFullyAndStartAt(p.LogStartOffset)
	}
	if _, err := producer.ParseSnapshot(p.Producers); err != nil {
		return fmt.Errorf("producer snapshot at offset %d: %w", p.End, err)
	}
	if err := l.TruncateFullyAndStartAt(p.LogStartOffset); err != nil {
		return err
	}
	l.syncing.Lock()
	defer l.syncing.Unlock()
	if err := l.markOffloaded(); err != nil {
		return err
	}
	if err := l.SaveLogStart(); err != nil {
		return err
	}
	epochs := EpochsBetween(p.Epochs, p.LogStartOffset, p.End)
	err := durable.WriteFile(l.fs, l.file(p.End, segment.SnapshotSuffix), p.Producers)
	if err == nil {
		err = durable.WriteFile(l.fs, filepath.Join(l.path, checkpoint.EpochsFile), checkpoint.FormatEpochs(epochs))
	}
	if err == nil {
		err = l.fs.SyncDir(l.path)
	}
	if err == nil {
		err = l.moveEmptyLog(p.End, epochs)
	}
	if err == nil {
		err = l.fs.SyncDir(l.path)
	}
	return l.writeFailed(err)
}

// moveEmptyLog renames the only segment, so that RestartAfter is atomic.
func (l *Log) moveEmptyLog(base int64, epochs []EpochEntry) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	empty := l.activeLocked()
	empty.Close()
	if err := l.fs.Rename(l.file(empty.Base, segment.LogSuffix), l.file(base, segment.LogSuffix)); err != nil {
		return err
	}
	l.segments = []*segment.Segment{segment.New(base, l.now())}
	l.leo, l.offloadedTo, l.oldest, l.flushedTo = base, base, base, base
	l.epochs = checkpoint.Epochs{Entries: epochs, Saved: epochs}
	l.assertNewEndLocked()
	l.maybeDropRemotePrefixLocked()
	return l.replayProducersLocked(base, base, nil)
}

// maybeDropRemotePrefixLocked gives up the remote records of a log that is no longer tiered (KIP-950).
func (l *Log) maybeDropRemotePrefixLocked() {
	if l.cfg.Tiered && l.start.releasedTo > 0 {
		// Tiering is on again, so an unconfirmed offset is now compared with the leader's log start offset.
		l.start.releasedTo = 0
	}
	if !l.cfg.Tiered && !l.cfg.KeepRemote && l.offloadedTo > l.logStart {
		l.decideStartLocked(l.offloadedTo)
		// The leader may have more of the records on its disk, and keeps those.
		l.start.unconfirmed, l.start.releasedTo = l.start.leader == nil, l.offloadedTo
	}
}
