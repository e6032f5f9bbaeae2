package replica

import (
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// Outline is what a leader has read for a share group.
type Outline struct {
	// Records is nil if there are no batches. The caller releases it.
	Records *storage.Slice
	Batches []storage.BatchOutline
	// Limit is the first offset that the reader may not see yet.
	Limit                         int64
	LogStartOffset, HighWatermark int64
	// Download is set if the batches have yet to arrive from remote storage.
	Download Download
}

// ReadOutline reads committed batches in a leader epoch. For offsets outside of the log it returns
// no batches and no error.
func (p *Partition) ReadOutline(epoch protocol.LeaderEpoch, req storage.OutlineRequest) (Outline, error) {
	p.mu.Lock()
	log := p.log
	out, err := Outline{HighWatermark: p.highWatermark, Limit: p.highWatermark}, p.checkReaderLocked(epoch, false)
	if err == nil && p.config.Restoring {
		err = errRestoring
	}
	p.mu.Unlock()
	if err != nil {
		return Outline{}, err
	}
	if req.ReadCommitted {
		out.Limit = log.LastStableOffset(out.HighWatermark)
	}
	if out.LogStartOffset = log.LogStartOffset(); req.From < out.LogStartOffset || req.From >= out.Limit {
		return out, nil
	}
	records, batches, err := log.ReadOutline(req, out.Limit)
	if isRemote(log, req.From, err) {
		var blocks *storage.Blocks
		if blocks, out.Download, err = p.readRemote(req.From, req.MaxBytes); blocks == nil {
			return out, err
		}
		records, batches, err = blocks.ReadOutline(req, out.Limit)
	}
	switch {
	case err == nil && len(batches) > 0:
		out.Records, out.Batches = records, batches
	case err == nil:
		records.Release()
	case req.From < log.LogStartOffset():
		out.LogStartOffset = log.LogStartOffset()
	default:
		return Outline{}, p.readError(req.From, err)
	}
	return out, nil
}
