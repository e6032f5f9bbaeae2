package storage

import (
	"errors"
	"io"
	"io/fs"
	"math"
	"path/filepath"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/internal/checkpoint"
	"github.com/klamm/klamm/storage/vfs"
)

// loadEpochs reads leader-epoch-checkpoint. It reports false if the file is missing or
// unreadable, so that the epochs must come from the batches.
func (l *Log) loadEpochs() (bool, error) {
	path := filepath.Join(l.path, checkpoint.EpochsFile)
	data, err := vfs.ReadFile(l.fs, path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	if l.epochs.Entries, err = checkpoint.ParseEpochs(data); err != nil {
		l.log.Warn().Err(err).Str("path", path).Msg("leader epoch checkpoint is unreadable, rebuilding it from the log")
		l.epochs = checkpoint.Epochs{Saved: checkpoint.UnreadableEpochs}
		return false, nil
	}
	l.epochs.Saved = l.epochs.Entries
	return true, nil
}

// confirmEpochsLocked rebuilds the epochs if the checkpoint is stale. Logs that agree on the
// epoch at an offset agree on all before it (KIP-101), so it is usually enough to check the last batch
// that recovery has not read.
func (l *Log) confirmEpochsLocked(checked rebuiltFrom, hasCheckpoint bool) error {
	i := l.unreadBeforeLocked(len(l.segments), checked)
	if i < 0 {
		return nil
	}
	stale, err := l.endsInOtherEpochLocked(i)
	// An epoch that recovery has taken from a batch says nothing about the checkpoint's earlier entries.
	for err == nil && !stale && hasCheckpoint && l.epochs.IsCorrected(l.unreadEndLocked(i, checked)-1) {
		if i = l.unreadBeforeLocked(i, checked); i < 0 {
			break
		}
		stale, err = l.endsInOtherEpochLocked(i)
	}
	if err == nil && stale {
		l.log.Warn().Str("path", filepath.Join(l.path, checkpoint.EpochsFile)).Msg("leader epoch checkpoint is stale, rebuilding it from the log")
		err = l.rebuildEpochsLocked(checked)
	} else if err == nil || segment.IsDamage(err) {
		err = l.prependEpochsLocked()
	}
	l.epochs.TruncateFromStart(l.decidedStartLocked())
	return err
}

// unreadBeforeLocked returns the last segment before segment i with records that recovery may not have read, or −1.
func (l *Log) unreadBeforeLocked(i int, checked rebuiltFrom) int {
	for i--; i >= 0 && l.endLocked(i) > l.localStartLocked(); i-- {
		if s := l.segments[i]; s.Size > 0 && !checked.hasWhole(s) {
			return i
		}
	}
	return -1
}

// unreadEndLocked returns the resume point if recovery has used one in segment i, or else the segment's end.
// After an ordinary crash, the checkpoint can lack the epochs above a resume point.
func (l *Log) unreadEndLocked(i int, checked rebuiltFrom) int64 {
	if from, ok := checked[l.segments[i]]; ok {
		return from
	}
	return l.endLocked(i)
}

// endsInOtherEpochLocked reports whether the last batch of segment i has another epoch than the log has for its offsets.
func (l *Log) endsInOtherEpochLocked(i int) (bool, error) {
	r, err := l.walkerLocked(i)
	if err != nil {
		return false, err
	}
	defer r.Release()
	differs, previous := false, protocol.LeaderEpoch(0)
	err = r.Tail(r.End, func(b batch.Batch) error {
		// An epoch that decreases is damage in the batch, which no CRC covers.
		if epoch := protocol.LeaderEpoch(b.LeaderEpoch()); epoch >= previous && b.LastOffset() >= l.localStartLocked() {
			differs, previous = l.epochs.EpochFor(b.LastOffset()) != epoch, epoch
		}
		return nil
	})
	return differs, err
}

// prependEpochsLocked adds the epochs before the checkpoint's first entry. They are missing if
// the log start offset has moved back, because its own checkpoint was lost or not yet written.
func (l *Log) prependEpochsLocked() error {
	var seen checkpoint.Epochs
	first := EpochEntry{Epoch: math.MaxInt32, Start: l.leo} // A log that began at its end has no entry.
	if len(l.epochs.Entries) > 0 {
		first = l.epochs.Entries[0]
	}
	err := segment.Source(l.openSegmentLocked).Walk(l.localStartLocked(), first.Start, func(b batch.Batch) error {
		epoch := min(protocol.LeaderEpoch(b.LeaderEpoch()), first.Epoch)
		seen.Observe(epoch, b.BaseOffset())
		if epoch < 0 || epoch == first.Epoch {
			return io.EOF
		}
		return nil
	})
	l.epochs.Replace(0, first.Start, seen.Entries)
	if segment.IsDamage(err) {
		return nil // a reader or the scrub reports it
	}
	return err
}
