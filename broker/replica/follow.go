package replica

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// Position is the state of a follower from which its next fetch is built.
type Position struct {
	Leader      protocol.NodeID // NoNode if the partition has no leader
	LeaderEpoch protocol.LeaderEpoch
	// Offset is the LEO. LastEpoch is the leader epoch of the record before it, or −1 (KIP-595).
	Offset         int64
	LastEpoch      protocol.LeaderEpoch
	LogStartOffset int64
	HighWatermark  int64
	// Throttled is set if fetched records count toward the follower throttle.
	Throttled bool
	// Behind is set if the replica is outside of the ISR, and may have a backlog.
	Behind bool
	// Flushed is set if the replica syncs the records of every response (flush.messages=1).
	Flushed bool
	// FetchBytes is replica.fetch.max.bytes, or 0 for its default. The fetcher sets it for an append.
	FetchBytes int32
}

// Position returns the follower's position. ok is false if this replica is not a follower.
func (p *Partition) Position() (at Position, ok bool) {
	p.lockAfterRewrite()
	defer p.mu.Unlock()
	return p.positionLocked()
}

// TryPosition is Position for a caller that must not wait. With ErrRewriting, only the leader and its epoch are set.
func (p *Partition) TryPosition() (at Position, ok bool, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.rewritten != nil && p.role == roleFollower {
		return Position{Leader: p.state.Leader, LeaderEpoch: p.state.LeaderEpoch}, true, ErrRewriting
	}
	at, ok = p.positionLocked()
	return at, ok, nil
}

func (p *Partition) positionLocked() (at Position, ok bool) {
	if p.role != roleFollower {
		return Position{}, false
	}
	start, _ := decidedStart(p.log)
	return Position{
		Leader: p.state.Leader, LeaderEpoch: p.state.LeaderEpoch,
		Offset: p.log.LEO(), LastEpoch: p.lastEpochLocked(),
		LogStartOffset: start, HighWatermark: p.highWatermark,
		Throttled: p.followerThrottledLocked(), Behind: p.isBehindLocked(), Flushed: p.config.isFlushed(),
	}, true
}

// lastEpochLocked returns the leader epoch in which the log ends, or −1. A program's own Log may return any
// epoch if it has none.
func (p *Partition) lastEpochLocked() protocol.LeaderEpoch {
	if epoch, ok := p.log.LatestEpoch(); ok {
		return epoch
	}
	return -1
}

// errStalePosition means that the position has changed since the request to the leader.
var errStalePosition = fmt.Errorf("the replica changed after the fetch was sent: %w", protocol.ErrFencedLeaderEpoch)

// checkPositionLocked returns an error if a response for that position is stale. A late response
// from an earlier leader must not change the log. Neither must a job that a previous fetcher has started:
// the log may have been truncated since, and have reached the same offset in another epoch.
func (p *Partition) checkPositionLocked(at Position) error {
	moved := p.role != roleFollower || p.state.LeaderEpoch != at.LeaderEpoch
	if moved || p.log.LEO() != at.Offset || p.lastEpochLocked() != at.LastEpoch {
		return errStalePosition
	}
	return nil
}

// atPosition calls change with mu held and no rewrite in progress, unless the position is stale.
func (p *Partition) atPosition(at Position, change func() error) error {
	p.lockAfterRewrite()
	defer p.mu.Unlock()
	if err := p.checkPositionLocked(at); err != nil {
		return err
	}
	return change()
}

// AppendAsFollower applies the response to a fetch at a position. batches holds zero or more whole
// batches whose CRCs the caller has checked. It also adopts the leader's high watermark and log
// start offset.
func (p *Partition) AppendAsFollower(at Position, batches []byte, highWatermark, leaderLogStart int64) error {
	return p.atPosition(at, func() error { return p.appendFetchedLocked(at, batches, highWatermark, leaderLogStart) })
}

// TryAppendAsFollower is AppendAsFollower for a caller that must not wait for a rewrite. It returns
// ErrRewriting if one is in progress, or if the response needs one.
func (p *Partition) TryAppendAsFollower(at Position, batches []byte, highWatermark, leaderLogStart int64) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	needsRewrite := len(batches) > 0 && (batch.Batch(batches).BaseOffset() < at.Offset || leaderLogStart > at.Offset)
	if p.rewritten != nil || needsRewrite {
		return ErrRewriting
	}
	if err := p.checkPositionLocked(at); err != nil {
		return err
	}
	return p.appendFetchedLocked(at, batches, highWatermark, leaderLogStart)
}

// showsBacklog reports whether a limit may have cut a response of that size short. That is the only sign of a
// backlog while the high watermark stands still. A leader's throttle can lower a larger limit.
func (at Position) showsBacklog(size int) bool {
	limit := minThrottledBytes
	if at.FetchBytes > 0 {
		limit = min(limit, int(at.FetchBytes))
	}
	return size > limit/2
}

func (p *Partition) appendFetchedLocked(at Position, batches []byte, highWatermark, leaderLogStart int64) error {
	p.following.matchedIn = at.LeaderEpoch
	p.leading.acknowledgedTo, p.leading.recoveredTo = 0, 0 // The leader has every record of this log.
	var appendErr error
	if len(batches) > 0 {
		if err := p.alignLocked(at, batches, leaderLogStart); err != nil {
			return err
		}
		// The rest of the response applies even if the volume is full, because the leader's log start offset can free it.
		appendErr = p.appendBatchesLocked(batches)
	}
	// A follower's high watermark cannot exceed its LEO.
	leo := p.log.LEO()
	p.following.leaderHighWatermark = highWatermark
	p.following.hasBacklog = leo < highWatermark || (at.showsBacklog(len(batches)) && len(p.isr.committed) < p.minInSyncLocked())
	if committed := min(highWatermark, leo); committed > p.highWatermark {
		p.highWatermark = committed
		if !p.waiters.empty() {
			p.waiters.wake(committed, leo) // consumers that fetch from this follower
		}
	}
	p.assertHighWatermarkLocked()
	startErr := p.adoptStartLocked(leaderLogStart)
	return cmp.Or(appendErr, startErr)
}

func (p *Partition) appendBatchesLocked(batches []byte) error {
	pending := p.writes.begin()
	_, err := p.log.AppendAsFollower(batches)
	pending.Add(-1)
	p.following.appendFailed = err != nil
	if err != nil {
		return fmt.Errorf("append to %s: %w", p.tp, err)
	}
	p.traffic.Add(ReplicatedIn, int64(len(batches)))
	if slices.Contains(p.state.AddingReplicas, p.local) {
		p.traffic.Add(ReassignedIn, int64(len(batches)))
	}
	return nil
}

// Truncate removes the records that the leader lacks. epoch and end are the diverging epoch of the
// fetch response and its end offset on the leader. The next fetch may diverge again, in an earlier
// epoch.
func (p *Partition) Truncate(at Position, epoch protocol.LeaderEpoch, end int64) error {
	if err := p.keepBeforeTruncation(at, func() int64 { return divergence(epoch, end, p.log.EndOffsetFor) }); err != nil {
		return err
	}
	return p.atPosition(at, func() error { return p.truncateDivergedLocked(at, epoch, end) })
}

func (p *Partition) truncateDivergedLocked(at Position, epoch protocol.LeaderEpoch, end int64) error {
	offset, committed := divergence(epoch, end, p.log.EndOffsetFor), p.highWatermark
	truncate, to := p.log.TruncateTo, offset
	if p.undoesCompactionLocked(offset) || (p.config.Log.Tiered && offset < localStart(p.log)) {
		start, _ := decidedStart(p.log)
		truncate, to = p.log.TruncateFullyAndStartAt, min(offset, start)
	}
	if err := p.truncateLocked(truncate, to); err != nil {
		return err
	}
	if offset < committed { // only after an unclean election
		p.events.lostCommitted(p.tp, offset, committed)
	}
	p.events.truncated(p.tp, to, at.Offset)
	return nil
}

// divergence returns the offset up to which two logs certainly match. epoch ends at end in the
// other log, and endOffsetFor looks up epochs in this one. If this log lacks the epoch, it keeps
// all of the preceding one, and the next round compares that (KIP-101, KIP-279).
func divergence(epoch protocol.LeaderEpoch, end int64, endOffsetFor func(protocol.LeaderEpoch) (protocol.LeaderEpoch, int64)) int64 {
	known, knownEnd := endOffsetFor(epoch)
	switch {
	case known < 0 || knownEnd < 0:
		return end
	case known < epoch:
		return knownEnd
	}
	return min(end, knownEnd)
}

// truncateLocked shortens the log with one of its truncation methods. It is a rewrite, and so
// releases mu while the disk works.
func (p *Partition) truncateLocked(truncate func(int64) error, offset int64) error {
	p.truncations++
	p.following.joinSynced = false
	p.highWatermark = min(p.highWatermark, offset)
	p.leading.acknowledgedTo = min(p.leading.acknowledgedTo, offset)
	if err := p.rewriteLocked(func() error { return truncate(offset) }); err != nil {
		return fmt.Errorf("truncate %s to %d: %w", p.tp, offset, err)
	}
	if p.log != nil {
		p.highWatermark = min(p.highWatermark, p.log.LEO()) // A tiered log starts over if the offset is not local.
	}
	return nil
}

// alignLocked prepares for a response that does not begin at the log end offset. No record is lost:
//   - An empty log starts over if the leader's log start offset has passed it (isOutrunByLogStart).
//   - A batch begins below the log end offset if DeleteRecords has put the leader's log start offset
//     inside it. This log has none of that batch.
func (p *Partition) alignLocked(at Position, batches []byte, leaderLogStart int64) error {
	b, _, err := batch.Next(batches)
	if err == nil && leaderLogStart > at.Offset && p.log.LogStartOffset() == at.Offset {
		return p.truncateLocked(p.log.TruncateFullyAndStartAt, min(leaderLogStart, b.BaseOffset()))
	}
	if err != nil || b.BaseOffset() >= at.Offset || b.LastOffset() < at.Offset {
		return nil // the append reports invalid batches
	}
	if b.BaseOffset() < p.log.LogStartOffset() {
		return p.truncateLocked(p.log.TruncateFullyAndStartAt, b.BaseOffset())
	}
	return p.truncateLocked(p.log.TruncateTo, b.BaseOffset())
}

// StartOver empties the log and restarts it at offset. The fetcher calls it if the leader's log
// starts there, beyond this replica's LEO.
func (p *Partition) StartOver(at Position, offset int64) error {
	if err := p.keepBeforeTruncation(at, func() int64 { return offset }); err != nil {
		return err
	}
	return p.atPosition(at, func() error {
		if err := p.truncateLocked(p.log.TruncateFullyAndStartAt, offset); err != nil {
			return err
		}
		p.highWatermark = offset
		p.events.truncated(p.tp, offset, at.Offset)
		return nil
	})
}
