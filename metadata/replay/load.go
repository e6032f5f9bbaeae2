package replay

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/klamm/klamm/internal/base/reuse"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol/batch"
)

// loadBytes is how much of the log is read at once.
const loadBytes = 1 << 20

// load builds the image from the newest checkpoint and the log after it.
func (r *Replayer) load() error {
	base, err := r.loadCheckpoint()
	if err != nil {
		return err
	}
	log := r.cfg.Log
	if base > log.LEO() {
		// The checkpoint came from the leader, and the node crashed before it emptied the log. The
		// checkpoint covers the whole log.
		r.log.Info().Int64("offset", base).Int64("log_end", log.LEO()).Msg("metadata log reset to the end of its snapshot")
		if err := r.keep("a snapshot replaced the log"); err != nil {
			return err
		}
		if err := log.TruncateFullyAndStartAt(base); err != nil {
			return err
		}
	}
	if r.cfg.Observer {
		r.end = base // later records wait for the leader's high watermark
	} else if err := r.loadLog(base); err != nil {
		return err
	}
	r.publish()
	img := r.Image()
	r.log.Info().Int64("checkpoint", base).Int64("offset", img.Offset()).
		Int64("replayed", r.end-base).Msg("loaded metadata")
	return nil
}

// keep saves a copy of the log before it is truncated.
func (r *Replayer) keep(reason string) error {
	if r.cfg.Keep == nil {
		return nil
	}
	r.segmentsMu.Lock()
	defer r.segmentsMu.Unlock()
	return (*r.cfg.Keep)(reason)
}

// loadCheckpoint replays the newest intact checkpoint that the log continues, and returns its end
// offset. Without one it returns 0, and the log must start there.
func (r *Replayer) loadCheckpoint() (int64, error) {
	ids, err := snapshot.Checkpoints(r.cfg.FS, r.cfg.Dir)
	if err != nil {
		return 0, err
	}
	start := r.cfg.Log.LogStartOffset()
	var damage error
	for _, id := range slices.Backward(ids) {
		if id.Offset < start {
			break
		}
		delta := metadata.NewDelta(metadata.Empty())
		header, err := snapshot.Read(r.cfg.FS, r.cfg.Dir, id, delta.Replay)
		if err != nil {
			r.log.Warn().Err(err).Str("file", filepath.Join(r.cfg.Dir, id.FileName())).
				Msg("checkpoint cannot be used, trying an older one")
			damage = errors.Join(damage, err)
			r.unchecked = max(r.unchecked, id.Offset)
			continue
		}
		r.adopt(delta, id, header)
		return id.Offset, nil
	}
	if start > 0 && r.cfg.Observer {
		r.log.Error().Err(damage).Int64("log_start_offset", start).
			Msg("no snapshot covers the start of the metadata log; fetching all metadata again")
		if err := r.keep("no usable snapshot covered the start of the log"); err != nil {
			return 0, err
		}
		return 0, r.cfg.Log.TruncateFullyAndStartAt(0)
	}
	if start > 0 {
		return 0, errors.Join(fmt.Errorf("%s starts at offset %d, and no checkpoint has offsets 0 to %d",
			r.cfg.Log.Path(), start, start-1), damage)
	}
	return 0, nil
}

// adopt makes a checkpoint's content the last replayed state.
func (r *Replayer) adopt(delta *metadata.Delta, id snapshot.ID, header snapshot.Header) {
	r.openTxn.Store(-1)
	r.covered.Store(r.size.Load())
	r.delta = delta
	r.last = position{id.Offset - 1, id.Epoch, header.LastTimestampMs}
	r.quorum.Store(&header.KRaft)
	r.end, r.held = id.Offset, 0
	r.base = position{offset: id.Offset, epoch: id.Epoch}
}

// loadLog replays the log from offset to its end.
func (r *Replayer) loadLog(offset int64) error {
	r.end = offset
	end := r.cfg.Log.LEO()
	if err := r.loadUpTo(end); err != nil {
		return err
	}
	if r.end < end {
		return fmt.Errorf("metadata log offset %d: the log has no batch at this offset", r.end)
	}
	return nil
}

// loadUpTo replays whole batches from r.end up to end.
func (r *Replayer) loadUpTo(end int64) error {
	var buf []byte
	for r.end < end {
		slice, err := r.cfg.Log.Read(r.end, loadBytes, end, true)
		if err != nil {
			return fmt.Errorf("metadata log offset %d: %w", r.end, err)
		}
		buf = slices.Grow(buf[:0], slice.Size())[:slice.Size()]
		if len(buf) == 0 {
			slice.Release()
			return nil // end is inside a batch
		}
		_, err = slice.ReadAt(buf, 0)
		if err == nil && r.end < r.unchecked {
			err = slice.Verify()
		}
		slice.Release()
		if err != nil {
			return fmt.Errorf("metadata log offset %d: %w", r.end, err)
		}
		if r.end, err = r.loadBatches(buf, r.end); err != nil {
			return err
		}
		reuse.Overwrite(buf)
	}
	return nil
}

// loadBatches replays batches that start at offset, and returns their end offset.
func (r *Replayer) loadBatches(buf []byte, offset int64) (int64, error) {
	for len(buf) > 0 {
		b, rest, err := batch.Next(buf)
		if err == nil {
			err = b.CheckCRC()
		}
		if err == nil && b.BaseOffset() != offset {
			err = fmt.Errorf("it holds a batch at %d", b.BaseOffset())
		}
		if err != nil {
			return 0, fmt.Errorf("metadata log offset %d: %w", offset, err)
		}
		if err := r.replay(b); err != nil {
			return 0, err
		}
		buf, offset = rest, b.NextOffset()
	}
	return offset, nil
}
