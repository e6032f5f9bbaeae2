package replay

import (
	"fmt"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// An idle controller writes a NoOpRecord twice a second. After a cluster is restored from snapshots
// of its volumes, the node with the latest one therefore has committed records that the quorum
// lacks, although both have the same metadata. So a node starts as if the NoOpRecords at the end of
// its log, the idle tail, were not committed. They are replayed once the quorum confirms them, and
// truncated if it has other records there. The batch before them must still match.

// maxIdleTail bounds the idle tail, in records: ten minutes at the default
// metadata.max.idle.interval.ms. A bound keeps the batch that identifies the log recent, so that a
// leader can still compare it.
const maxIdleTail = 1200

// idleTail is the run of NoOpRecords at the end of the log.
type idleTail struct {
	before position // of the record before it
	bytes  int64    // 0 if there is none
}

func (t idleTail) start() int64 { return t.before.offset + 1 }

// findIdleTail leaves out what the newest checkpoint covers, and the first batch of the log. A log
// that cannot be read has no idle tail; whatever needs the batch reports the error.
func (r *Replayer) findIdleTail() (tail idleTail) {
	log := r.cfg.Log
	first := max(r.base.offset-1, log.LogStartOffset(), log.LEO()-maxIdleTail-1)
	tail.before.offset = first - 1
	for offset := first; offset < log.LEO(); {
		b, err := r.readBatch(offset)
		if err != nil {
			return idleTail{before: position{offset: log.LEO() - 1}}
		}
		if offset > first && isNoOp(b) {
			tail.bytes += int64(b.Size())
		} else {
			tail = idleTail{before: position{b.LastOffset(), protocol.ControllerEpoch(b.LeaderEpoch()), b.MaxTimestamp()}}
		}
		offset = b.NextOffset()
	}
	return tail
}

// readBatch reads the batch that holds offset.
func (r *Replayer) readBatch(offset int64) (batch.Batch, error) {
	slice, err := r.cfg.Log.Read(offset, 1, r.cfg.Log.LEO(), true)
	if err != nil {
		return nil, fmt.Errorf("metadata log offset %d: %w", offset, err)
	}
	defer slice.Release()
	buf := make([]byte, slice.Size())
	if _, err := slice.ReadAt(buf, 0); err != nil {
		return nil, fmt.Errorf("metadata log offset %d: %w", offset, err)
	}
	b, _, err := batch.Next(buf)
	if err == nil && b.NextOffset() <= offset {
		err = fmt.Errorf("it holds a batch that ends at %d", b.LastOffset())
	}
	if err != nil {
		return nil, fmt.Errorf("metadata log offset %d: %w", offset, err)
	}
	return b, nil
}

// isNoOp reports whether an intact batch consists of one NoOpRecord.
func isNoOp(b batch.Batch) (is bool) {
	if b.LastOffset() != b.BaseOffset() || b.CheckCRC() != nil {
		return false
	}
	err := record.Each(b, func(e record.Entry) error {
		_, is = e.Record.(*record.NoOp)
		return nil
	})
	return is && err == nil
}

// holdBack takes a controller, which has replayed its whole log, back to the start of the idle
// tail. Only the image's position changes, and it does so only before anyone has subscribed.
func (r *Replayer) holdBack(tail idleTail) {
	r.applyMu.Lock()
	defer r.applyMu.Unlock()
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, open := r.OpenTransaction(); open || tail.bytes == 0 || len(r.subscribers) > 0 || r.next > 0 {
		return
	}
	r.held, r.end, r.last = r.end, tail.start(), tail.before
	r.size.Add(-tail.bytes)
	r.image.Store(metadata.NewDelta(r.Image()).Apply(r.last.offset, r.last.epoch, r.last.timestampMs))
}

// holdsTail reports whether the log ends with NoOpRecords that the quorum has not confirmed.
func (r *Replayer) holdsTail() bool { return r.end < r.held }

// confirmTail compares a committed batch with the next one of the idle tail, and reports whether
// the log has it. Otherwise it truncates the rest of the tail.
func (r *Replayer) confirmTail(b batch.Batch) (confirmed bool, err error) {
	if !r.holdsTail() {
		return false, nil
	}
	own, err := r.header(r.end)
	if err != nil {
		return false, err
	}
	if isSameBatch(own, b) {
		return true, nil
	}
	r.log.Info().Int64("from", r.held).Int64("offset", r.end).Msg("truncating NoOpRecords that the quorum lacks")
	r.held = 0
	return false, r.cfg.Log.TruncateTo(r.end)
}

// isSameBatch compares two batches by their headers, except for the offsets.
func isSameBatch(a, b batch.Batch) bool {
	return a.LeaderEpoch() == b.LeaderEpoch() && a.Size() == b.Size() && a.CRC() == b.CRC()
}
