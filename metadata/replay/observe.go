package replay

import (
	"context"
	"errors"
	"fmt"

	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// An observer's log is filled by metadata/follower instead of Raft, through the methods in this
// file. It receives the leader's records whether or not they are committed, and the high watermark
// determines which may be replayed. After the first error, all further calls fail.
//
// A controller that is not a voter fetches in the same way, and may receive entries from Raft at
// the same time. Both sources deliver the same records, so the second copy is skipped or compared.

// End returns the log end offset and the epoch of the record before it.
func (r *Replayer) End() (int64, protocol.LeaderEpoch) {
	r.applyMu.Lock()
	defer r.applyMu.Unlock()
	return r.endLocked()
}

func (r *Replayer) endLocked() (int64, protocol.LeaderEpoch) {
	leo := r.cfg.Log.LEO()
	if leo == r.base.offset {
		return leo, protocol.LeaderEpoch(r.base.epoch)
	}
	epoch, ok := r.cfg.Log.LatestEpoch()
	if !ok {
		epoch = 0
	}
	return leo, epoch
}

// Replayed returns the offset after the last replayed record. All records before it are committed.
func (r *Replayer) Replayed() int64 {
	r.applyMu.Lock()
	defer r.applyMu.Unlock()
	return r.end
}

// Append appends batches of the leader's log that continue this one. The caller has checked their
// CRCs. They are skipped if Raft has appended to the log since they were requested.
func (r *Replayer) Append(batches []byte) error {
	return r.observe("append", func() error {
		if first, _, err := batch.Next(batches); err != nil || (!r.cfg.Observer && first.BaseOffset() != r.cfg.Log.LEO()) {
			return err
		}
		r.held = 0 // the leader has confirmed the end of the log
		_, err := r.cfg.Log.AppendAsFollower(batches)
		return err
	})
}

// Advance replays and publishes the records below the leader's high watermark.
func (r *Replayer) Advance(highWatermark int64) error {
	return r.observe("replay", func() error {
		log := r.cfg.Log
		end := min(highWatermark, log.LEO())
		if r.end >= end {
			return nil
		}
		if err := r.loadUpTo(end); err != nil {
			return err
		}
		if err := r.maybeSyncVoters(); err != nil {
			return err
		}
		r.publish()
		return nil
	})
}

// Truncate truncates the log where it diverges from the leader's, in which epoch ends at end
// (KIP-595). Replayed records are committed, and cannot be removed.
func (r *Replayer) Truncate(epoch protocol.LeaderEpoch, end int64) error {
	return r.observe("truncate", func() error {
		log := r.cfg.Log
		to := r.truncationPoint(epoch, end)
		r.log.Info().Int64("from", log.LEO()).Int64("offset", to).Int32("epoch", int32(epoch)).
			Msg("truncating the metadata log where it diverges from the leader's")
		switch {
		case to >= r.end:
			r.held = min(r.held, to)
			return log.TruncateTo(to)
		case r.end == r.base.offset && log.LEO() > r.end:
			// The node crashed after it fetched the checkpoint and before it emptied the log, so
			// the log is older than the checkpoint.
			return log.TruncateFullyAndStartAt(r.end)
		}
		return fmt.Errorf("the leader's metadata log ends its epoch %d at %d, and this node has replayed up to %d: the metadata logs have diverged",
			epoch, end, r.end)
	})
}

// truncationPoint returns the offset at which this log diverges from the leader's, in which epoch
// ends at end.
func (r *Replayer) truncationPoint(epoch protocol.LeaderEpoch, end int64) int64 {
	if epoch <= 0 {
		return min(end, r.cfg.Log.LEO())
	}
	own, ownEnd := r.cfg.Log.EndOffsetFor(epoch)
	if own == epoch {
		return min(ownEnd, end)
	}
	return ownEnd
}

// Install replaces the state with a checkpoint in the directory, and restarts the log at its end
// offset.
func (r *Replayer) Install(id snapshot.ID) error {
	return r.observe("install "+id.FileName(), func() error {
		if id.Offset <= r.end && !r.cfg.Observer {
			return nil // Raft was faster
		}
		if id.Offset < r.end {
			return fmt.Errorf("it ends at %d, and this node has replayed up to %d: the metadata logs have diverged", id.Offset, r.end)
		}
		return r.replace(id, func(each func(record.Record) error) (snapshot.Header, error) {
			return snapshot.Read(r.cfg.FS, r.cfg.Dir, id, each)
		})
	})
}

func (r *Replayer) observe(op string, do func() error) error {
	r.applyMu.Lock()
	defer r.applyMu.Unlock()
	if r.failed != nil {
		return r.failed
	}
	if err := do(); err != nil {
		r.failed = fmt.Errorf("%s: %w", op, err)
	}
	return r.failed
}

// WriteSnapshot writes a checkpoint of the published image and removes the oldest ones. It is an
// observer's SnapshotPace.Take; on a voter, Raft does this.
func (r *Replayer) WriteSnapshot(context.Context) error {
	c, err := r.captureObserved()
	if err != nil {
		return err
	}
	id := snapshot.ID{Offset: c.img.Offset() + 1, Epoch: c.img.Epoch()}
	// Startup does not check the log for damage below the newest checkpoint.
	if err := r.cfg.Log.Flush(id.Offset); err != nil {
		return fmt.Errorf("snapshot at offset %d: %w", id.Offset, err)
	}
	w, err := snapshot.Create(r.cfg.FS, r.cfg.Dir, id)
	if err != nil {
		return err
	}
	if _, err := c.encode(w); err != nil {
		return errors.Join(err, w.Cancel())
	}
	if err := w.Close(); err != nil {
		return err
	}
	r.covered.Store(c.size)
	return snapshot.Reap(r.cfg.FS, r.cfg.Dir)
}

func (r *Replayer) captureObserved() (*capture, error) {
	r.applyMu.Lock()
	defer r.applyMu.Unlock()
	if r.failed != nil {
		return nil, r.failed
	}
	if _, open := r.OpenTransaction(); open {
		return nil, ErrOpenTransaction
	}
	return &capture{r: r, size: r.size.Load(), img: r.Image(), quorum: r.Quorum()}, nil
}
