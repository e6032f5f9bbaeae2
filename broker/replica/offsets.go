package replica

import (
	"context"
	"fmt"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// The special timestamps of ListOffsets (ListOffsetsRequest.java).
const (
	// LatestTimestamp selects the end of what the client may read.
	LatestTimestamp int64 = -1
	// EarliestTimestamp selects the log start offset.
	EarliestTimestamp int64 = -2
	// MaxTimestamp is the first record with the largest timestamp (KIP-734).
	MaxTimestamp int64 = -3
	// EarliestLocal selects the first offset on this disk (KIP-405). Without tiered storage that is
	// the log start offset.
	EarliestLocal int64 = -4
	// LatestTiered selects the last offset in tiered storage (KIP-1005).
	LatestTiered int64 = -5
	// EarliestPendingUpload selects the first offset that awaits upload (KIP-1023).
	EarliestPendingUpload int64 = -6
)

// ListOffsetRequest is a lookup of an offset by timestamp.
type ListOffsetRequest struct {
	Timestamp          int64 // ms, or one of the constants above
	ReadCommitted      bool
	Client             bool // a consumer; replicas see up to the log end
	FollowerToo        bool // a debugging tool, which may query any replica
	CurrentLeaderEpoch protocol.LeaderEpoch
}

// FoundOffset is the result of a lookup. Timestamp is set only for a search by time. Unknown fields
// are −1.
type FoundOffset struct {
	Timestamp   int64
	Offset      int64
	LeaderEpoch protocol.LeaderEpoch
}

var noOffset = FoundOffset{Timestamp: -1, Offset: -1, LeaderEpoch: -1}

// ListOffset is FindOffset without a context.
func (p *Partition) ListOffset(req ListOffsetRequest) (FoundOffset, error) {
	return p.FindOffset(context.Background(), req)
}

// MayWaitFor reports whether FindOffset can wait for remote storage to look up a timestamp.
func (p *Partition) MayWaitFor(timestamp int64) bool {
	if p.tier == nil || timestamp == LatestTimestamp || timestamp == EarliestTimestamp || timestamp == EarliestLocal {
		return false
	}
	st := p.TierState()
	return st.Config.Log.Tiered || st.HasRemoteRecords()
}

// FindOffset returns the offset for a timestamp.
func (p *Partition) FindOffset(ctx context.Context, req ListOffsetRequest) (FoundOffset, error) {
	p.mu.Lock()
	log, highWatermark, epochStart := p.log, p.highWatermark, p.leading.epochStart
	leaderEpoch := p.state.LeaderEpoch
	err := p.checkReaderLocked(req.CurrentLeaderEpoch, req.FollowerToo)
	if err == nil && req.Client && p.config.Restoring {
		err = errRestoring
	}
	if p.role == roleFollower {
		epochStart = 0
	}
	p.mu.Unlock()
	if err != nil {
		return noOffset, err
	}
	end := log.LEO() // exclusive bound of what the caller may see
	var lagging error
	if req.Client {
		end = highWatermark
		if req.ReadCommitted {
			end = log.LastStableOffset(highWatermark)
		}
		if epochStart > highWatermark {
			// A new leader's high watermark can be below its predecessor's. Returning it would send
			// consumers backwards (KIP-207).
			lagging = fmt.Errorf("high watermark %d of %s is below %d, where its leader epoch began: %w",
				highWatermark, p.tp, epochStart, protocol.ErrOffsetNotAvailable)
		}
	}
	switch req.Timestamp {
	case LatestTimestamp:
		if lagging != nil {
			return noOffset, lagging
		}
		return FoundOffset{Timestamp: -1, Offset: end, LeaderEpoch: leaderEpoch}, nil
	case EarliestTimestamp:
		return withEpoch(log, log.LogStartOffset()), nil
	case EarliestLocal:
		return withEpoch(log, localStart(log)), nil
	case LatestTiered, EarliestPendingUpload:
		if !p.MayWaitFor(req.Timestamp) {
			return noOffset, lagging
		}
		return p.uploadOffset(ctx, log, req.Timestamp)
	}
	found, err := p.lookupInBothTiers(ctx, log, req.Timestamp)
	if err != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		return noOffset, fmt.Errorf("look for timestamp %d in %s: %w", req.Timestamp, p.tp, p.damageErrorLocked(err))
	}
	if found.Offset < 0 || found.Offset >= end {
		return noOffset, lagging
	}
	return found, nil
}

func withEpoch(log partitionLog, offset int64) FoundOffset {
	return FoundOffset{Timestamp: -1, Offset: offset, LeaderEpoch: log.EpochFor(offset)}
}

// uploadOffset returns the offset for LatestTiered or EarliestPendingUpload.
func (p *Partition) uploadOffset(ctx context.Context, log partitionLog, which int64) (FoundOffset, error) {
	switch end, err := p.tier.UploadedEnd(ctx, p); {
	case err != nil, which == LatestTiered && end < 0:
		return noOffset, err
	case which == LatestTiered:
		return withEpoch(log, end-1), nil
	default:
		return withEpoch(log, max(end, log.LogStartOffset())), nil
	}
}

// lookupInBothTiers searches the local records first, because they may move to remote storage meanwhile.
func (p *Partition) lookupInBothTiers(ctx context.Context, log partitionLog, timestamp int64) (FoundOffset, error) {
	local, err := lookup(log, timestamp)
	below := localStart(log)
	switch {
	case err != nil || below <= log.LogStartOffset():
		return local, err
	case p.tier == nil:
		return noOffset, errNoTier
	}
	found, ok, err := p.tier.FindTimestamp(ctx, p, timestamp, below)
	localIsLater := timestamp == MaxTimestamp && found.TimestampMs < local.Timestamp
	if err != nil || !ok || localIsLater {
		return local, err
	}
	return FoundOffset{Timestamp: found.TimestampMs, Offset: found.Offset, LeaderEpoch: found.Epoch}, nil
}

// lookup finds a local record by its timestamp.
func lookup(log partitionLog, timestamp int64) (FoundOffset, error) {
	var found storage.TimestampOffset
	var ok bool
	var err error
	if timestamp == MaxTimestamp {
		found, ok, err = log.OffsetOfMaxTimestamp()
	} else {
		found, ok, err = log.OffsetForTimestamp(timestamp)
	}
	if disk := log.local(); disk != nil && err == nil {
		offset := found.Offset
		if !ok {
			offset = log.LEO()
		}
		// The search may have passed over the correct record.
		for _, r := range disk.Damage() {
			if !r.Suspected && r.From <= offset && offset <= r.To && r.To > log.LogStartOffset() {
				return noOffset, fmt.Errorf("offsets %d to %d are damaged: %w", r.From, r.To-1, protocol.ErrCorruptMessage)
			}
		}
	}
	if err != nil || !ok {
		return noOffset, err
	}
	return FoundOffset{Timestamp: found.TimestampMs, Offset: found.Offset, LeaderEpoch: found.Epoch}, nil
}
