package storage

import (
	"slices"

	"github.com/klamm/klamm/internal/logfile/bootfile"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/storage/internal/checkpoint"
	"github.com/klamm/klamm/storage/vfs"
)

// Kafka's log start checkpoint has no checksum, and names no log that begins with its first segment.
// So a changed digit or a removed file would pass for a leader's decision. A start compares both with
// two other sources: klamm's copy with a checksum, which is stale if Kafka or an earlier release has
// used the directory since, and the first entry of the leader epoch checkpoint, which can lag after
// a crash.

// crashedUnderOthers reports whether Kafka or an earlier release has used a log directory last, and
// has not shut down cleanly. Both klamm's copies and the leader epochs can be stale then.
func crashedUnderOthers(fsys vfs.FS, dir string, clean bool) bool {
	if clean {
		return false
	}
	closed, _ := sidefile.Closed.Exists(fsys, dir) // an unreadable directory fails later
	boot, booted := bootfile.Read(fsys, dir)
	return closed || (booted && !boot.CheckedCopies)
}

// dropStaleCopies removes klamm's copies of the checkpoints if they cannot be trusted, and sidefile.Closed.
// The next sync of the directory makes that durable.
func (d *Dir) dropStaleCopies() error {
	stale := []sidefile.File{sidefile.Closed}
	if crashedUnderOthers(d.fs, d.path, d.clean) {
		stale = []sidefile.File{sidefile.LogStarts, sidefile.CleanerOffsets, sidefile.Closed}
	}
	for _, file := range stale {
		if err := file.RemoveUnsynced(d.fs, d.path); err != nil {
			return err
		}
	}
	return nil
}

// startEvidence is what the files say about a log's start offset.
type startEvidence struct {
	checkpoint   int64 // 0 if it has no entry
	firstSegment int64
	// recorded is from klamm's copy, and firstEpoch from the leader epochs. Each is unknownStart
	// without a usable file.
	recorded, firstEpoch int64
}

const unknownStart = -1

// decided returns the log start offset. Unless records may be remote, it is below the first segment
// only if both other sources say that the log must have earlier records.
func (e startEvidence) decided(remote bool) int64 {
	start := e.checkpoint
	switch {
	case e.recorded == unknownStart:
	case e.recorded == e.firstEpoch:
		start = e.recorded
	case start != e.firstEpoch:
		start = min(start, e.recorded)
	}
	if remote {
		return start
	}
	if known := min(e.recorded, e.firstEpoch); known != unknownStart && max(e.recorded, e.firstEpoch) < e.firstSegment {
		return max(start, e.recorded, e.firstEpoch)
	}
	return max(start, e.firstSegment)
}

// loadedStartLocked returns the decided log start offset of a log that is being opened. remote is
// set if any records before the first segment are in remote storage, and are not missing.
func (l *Log) loadedStartLocked(entries []vfs.Entry) (start int64, remote bool) {
	l.offloaded.Store(sidefile.Tiered.IsAmong(entries))
	e := startEvidence{checkpoint: l.opts.LogStartOffset, recorded: unknownStart, firstEpoch: unknownStart}
	if len(l.segments) > 0 {
		e.firstSegment = l.segments[0].Base
	}
	confirmed := int64(0)
	if recorded := l.opts.recordedStart; recorded != nil {
		e.recorded, confirmed = recorded.offset(), recorded.confirmedOffset()
	}
	if saved := l.epochs.Saved; len(saved) > 0 && !slices.Equal(saved, checkpoint.UnreadableEpochs) {
		e.firstEpoch = saved[0].Start
	}
	// The start of a tiered log never rises to its first segment, because that would delete remote records.
	start = e.decided(false)
	remote = l.HasOffloaded() || (l.cfg.Tiered && start >= e.firstSegment)
	if remote {
		start = e.decided(true)
	}
	if remote && !l.HasOffloaded() { // the checkpoint may be from before tiering was turned on
		start = max(start, min(e.recorded, e.firstSegment))
	}
	l.start.unconfirmed = start > confirmed
	if e.checkpoint > start {
		l.log.Warn().Str("path", l.path).Int64("offset", e.checkpoint).Int64("log_start_offset", start).
			Msg("ignoring a log start offset in the checkpoint that no other file confirms")
	}
	return start, remote
}
