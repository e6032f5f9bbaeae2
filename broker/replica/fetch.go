package replica

import (
	"errors"
	"fmt"
	"time"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/quota"
	"github.com/klamm/klamm/storage"
)

// FetchRequest is one partition of a fetch by a consumer or a follower.
type FetchRequest struct {
	Offset   int64
	MaxBytes int
	// MinOneBatch returns the first batch whole, however large it is.
	MinOneBatch bool
	// ReadCommitted stops at the last stable offset instead of the high watermark.
	ReadCommitted bool
	// Uncommitted stops at the log end offset instead. It is for a coordinator on this broker.
	Uncommitted bool
	// Replica is the fetching broker, or NoNode for a consumer. ReplicaEpoch is its broker epoch,
	// or −1 if the request has none.
	Replica      protocol.NodeID
	ReplicaEpoch protocol.BrokerEpoch
	// Unproven is set if the sender may not be the current incarnation of that broker. The fetch is
	// served, but does not update the follower's state.
	Unproven bool
	// LogStartOffset is the follower's log start offset, or −1 for a consumer.
	LogStartOffset int64
	// HighWatermark is the follower's high watermark, or Never if the request has none (KIP-1166).
	HighWatermark int64
	// CurrentLeaderEpoch is the leader epoch that the fetcher knows (KIP-320). LastFetchedEpoch is
	// the epoch of its last record (KIP-595). Either is −1 if absent.
	CurrentLeaderEpoch protocol.LeaderEpoch
	LastFetchedEpoch   protocol.LeaderEpoch
	// FollowerToo lets a follower serve the fetch (KIP-392).
	FollowerToo bool
	// Throttle limits out-of-sync replicas of throttled partitions. It may be nil.
	Throttle *quota.Rate
	// SkipRemote returns no records from remote storage.
	SkipRemote bool
}

// Fetched is the result of a fetch.
type Fetched struct {
	Records          *storage.Slice // nil if there are no records; the caller releases it
	HighWatermark    int64
	LastStableOffset int64
	LogStartOffset   int64
	// VisibleEnd is the offset (exclusive) up to which this fetcher may read.
	VisibleEnd int64
	// Diverges is set if the fetcher's log is not a prefix of this one. DivergingEpoch is the
	// largest epoch here that is not above the fetcher's last, and DivergingEnd is its end offset.
	Diverges       bool
	DivergingEpoch protocol.LeaderEpoch
	DivergingEnd   int64
	// Throttled is set if the records count toward the throttle. Held is set if the throttle has
	// withheld them.
	Throttled, Held bool
	// LeaderEpoch is the leader epoch at the time of the read.
	LeaderEpoch protocol.LeaderEpoch

	aborted  *[]storage.AbortedTransaction // a pointer keeps Fetched comparable
	download Download
}

// AbortedTransactions returns the aborted transactions that overlap the records of a
// read_committed fetch.
func (f Fetched) AbortedTransactions() []storage.AbortedTransaction {
	if f.aborted == nil {
		return nil
	}
	return *f.aborted
}

// read reads the records below limit. For a read_committed fetch, it also finds their aborted
// transactions.
func (f *Fetched) read(log partitionLog, req FetchRequest, limit int64) error {
	read := partitionLog.Read
	if req.Replica == protocol.NoNode {
		read = partitionLog.ReadRecords
	}
	records, err := read(log, req.Offset, req.MaxBytes, limit, req.MinOneBatch)
	if err != nil {
		return err
	}
	if records.Size() == 0 {
		records.Release()
		return nil
	}
	if req.ReadCommitted && req.Replica < 0 {
		aborted, err := log.AbortedTransactions(req.Offset, records.NextOffset())
		if err == nil {
			err = log.CheckTransactions()
		}
		if err != nil {
			records.Release()
			return err
		}
		if records.Outdated() {
			records.Release()
			return f.read(log, req, limit)
		}
		if len(aborted) > 0 {
			f.aborted = new(aborted)
		}
	}
	f.Records = records
	return nil
}

// Fetch reads whole batches from the requested offset. Consumers get only those below the high
// watermark, or below the last stable offset. With OFFSET_MOVED_TO_TIERED_STORAGE, the result has
// the partition's offsets.
func (p *Partition) Fetch(req FetchRequest) (Fetched, error) {
	p.mu.Lock()
	log, err := p.log, p.checkReaderLocked(req.CurrentLeaderEpoch, req.FollowerToo)
	follows := p.role == roleFollower
	if err == nil {
		err = p.checkRestoreLocked(req)
	}
	if err == nil && req.Replica >= 0 {
		err = p.checkFollowerLocked(req)
	}
	throttled, stuck := p.leaderThrottledLocked(req), p.stuckLocked(req)
	out := Fetched{HighWatermark: p.highWatermark, LeaderEpoch: p.state.LeaderEpoch}
	p.mu.Unlock()
	if err != nil {
		return Fetched{}, err
	}

	// The log is read without mu. Records below the high watermark do not change, even if the
	// leader does.
	out.LogStartOffset = log.LogStartOffset()
	out.LastStableOffset = log.LastStableOffset(out.HighWatermark)
	leo := log.LEO()
	if req.Offset < out.LogStartOffset && p.isOutrunByLogStart(req) && out.LogStartOffset < leo {
		req.Offset, req.Unproven = out.LogStartOffset, true // this is not the follower's LEO
	}
	if req.Offset < out.LogStartOffset {
		// This applies even if the epochs diverge, because a truncation point below the log start
		// offset is useless to the fetcher. Kafka once returned success here.
		return Fetched{}, p.outOfRange(req.Offset, out.LogStartOffset, leo)
	}
	if req.LastFetchedEpoch >= 0 {
		epoch, end := log.EndOffsetFor(req.LastFetchedEpoch)
		if epoch < 0 || end < 0 {
			return Fetched{}, fmt.Errorf("%s has no leader epoch up to %d: %w", p.tp, req.LastFetchedEpoch, protocol.ErrOffsetOutOfRange)
		}
		if epoch < req.LastFetchedEpoch || end < req.Offset {
			out.Diverges, out.DivergingEpoch, out.DivergingEnd = true, epoch, end
			if req.Replica >= 0 && !req.Unproven {
				p.followerDiverges(req, out.LeaderEpoch, end)
			}
			return out, nil
		}
	}
	if req.Offset > leo {
		if follows {
			// Kafka returns OFFSET_OUT_OF_RANGE, which makes consumers reset their position. But
			// this follower may only be lagging.
			return Fetched{}, fmt.Errorf("offset %d of %s is beyond this follower's end %d: %w", req.Offset, p.tp, leo, protocol.ErrOffsetNotAvailable)
		}
		return Fetched{}, p.outOfRange(req.Offset, out.LogStartOffset, leo)
	}
	limit := out.HighWatermark
	switch {
	case req.Replica >= 0:
		limit = leo
		out.Throttled = throttled
		if throttled {
			req.MaxBytes = min(req.MaxBytes, maxThrottledBytes(req.Throttle))
		}
		if out.Held = throttled && req.Offset < leo && req.Throttle.Wait() > 0; out.Held {
			limit = req.Offset
		}
	case req.Uncommitted:
		limit = leo
	case req.ReadCommitted:
		limit = out.LastStableOffset
	}
	out.VisibleEnd = limit
	if req.Offset < limit { // an offset at or above the limit is in range, but has no visible records
		if req.MaxBytes < 0 {
			return Fetched{}, fmt.Errorf("%s: invalid fetch size %d: %w", p.tp, req.MaxBytes, protocol.ErrUnknownServerError)
		}
		err := out.read(log, req, limit)
		if isRemote(log, req.Offset, err) {
			err = p.fetchRemote(&out, log, req, limit)
			return out, err
		}
		if follows && errors.Is(err, protocol.ErrOffsetOutOfRange) && req.Offset >= log.LogStartOffset() {
			err = protocol.ErrOffsetNotAvailable // the log was truncated meanwhile
		}
		if err != nil {
			return Fetched{}, p.readError(req.Offset, err)
		}
		if stuck && out.Records != nil {
			if err := out.Records.Verify(); err != nil {
				out.Records.Release()
				return Fetched{}, p.readError(req.Offset, err)
			}
		}
	}
	if req.Replica >= 0 && !req.Unproven {
		out.HighWatermark = max(out.HighWatermark, p.updateFollower(req, out.LeaderEpoch, leo))
	}
	return out, nil
}

// stuckRepeats is how often a follower repeats a fetch before the leader verifies the records.
// The protocol gives a follower no way to report a corrupt batch.
const stuckRepeats = 3

func (p *Partition) stuckLocked(req FetchRequest) bool {
	f := p.followerLocked(req.Replica)
	return f != nil && f.leo == req.Offset && f.repeats >= stuckRepeats
}

// updateFollower records the fetch offset as the follower's LEO. It returns the high watermark,
// which may have advanced, or −1 if the fetch is stale.
func (p *Partition) updateFollower(req FetchRequest, epoch protocol.LeaderEpoch, leo int64) int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.role != roleLeader || p.state.LeaderEpoch != epoch {
		return -1 // the leadership has changed since the read
	}
	for i := range p.leading.followers {
		f := &p.leading.followers[i]
		if f.id != req.Replica {
			continue
		}
		if f.isStaleEpoch(req.ReplicaEpoch) {
			return -1
		}
		if f.leo == unknownLEO {
			p.events.firstFetch(p, f.id, epoch)
		}
		if req.Offset < f.leo || req.LogStartOffset < f.start {
			// This may be a late fetch from the follower's previous fetcher. The fetch session of
			// the current fetcher treats the partition as idle, so wake it to report the follower's
			// offsets again.
			p.waiters.wakeWatches()
		}
		now := time.Now()
		p.updateCandidacyLocked(f, req, leo, now)
		f.recordFetch(req.Offset, leo, req.ReplicaEpoch, now)
		if f.diverged != nil {
			p.recordTruncationLocked(f, req.Offset)
		}
		p.advanceLocked()
		if f.start != req.LogStartOffset {
			f.start = req.LogStartOffset
			p.wakeDeletionsLocked()
		}
		p.maybeExpandISRLocked(f)
		break
	}
	return p.highWatermark
}

func (p *Partition) outOfRange(offset, start, end int64) error {
	return fmt.Errorf("offset %d of %s is outside of %d to %d: %w", offset, p.tp, start, end, protocol.ErrOffsetOutOfRange)
}

// readError returns the error for a failed read. It distinguishes a disk error from the deletion of
// the replica, which closes the log while reads may be in progress.
func (p *Partition) readError(offset int64, err error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.role == roleDeleted {
		return p.err
	}
	return fmt.Errorf("read %s at %d: %w", p.tp, offset, p.damageErrorLocked(err))
}

// checkFollowerLocked returns an error unless the broker may fetch as a follower. The leader is not
// its own follower.
func (p *Partition) checkFollowerLocked(req FetchRequest) error {
	for _, f := range p.leading.followers {
		if f.id != req.Replica {
			continue
		}
		if f.isStaleEpoch(req.ReplicaEpoch) {
			return protocol.ErrNotLeaderForPartition // as in Kafka
		}
		return nil
	}
	if req.CurrentLeaderEpoch >= 0 {
		// The epoch is current, so the fetcher may know of an assignment that has not reached this
		// broker. This error makes it retry.
		return protocol.ErrUnknownLeaderEpoch
	}
	return protocol.ErrNotLeaderForPartition
}

// ParkForFetch parks a waiter until the high watermark exceeds the one that the fetch has seen, or,
// for a follower, until the log grows beyond what it has seen. Records that a throttle withholds, and a high
// watermark that the follower does not know yet, do not end the wait. The caller must set a deadline for those.
func (p *Partition) ParkForFetch(w *Waiter, req FetchRequest, seen Fetched) {
	cond := Condition{
		HighWatermark: seen.HighWatermark + 1,
		LEO:           Never,
		LeaderEpoch:   seen.LeaderEpoch,
		FollowerToo:   req.FollowerToo,
		Download:      seen.download,
	}
	if req.Replica >= 0 && !seen.Held {
		cond.LEO = max(req.Offset, seen.VisibleEnd) + 1
	}
	if req.Replica >= 0 && req.HighWatermark < seen.HighWatermark {
		cond.HighWatermark = Never
	}
	w.Park(p, cond)
}
