package replica

import (
	"fmt"
	"slices"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// Position is where a replica that follows stands: what it asks its leader for.
type Position struct {
	Leader      protocol.NodeID // NoNode: nobody leads
	LeaderEpoch protocol.LeaderEpoch
	// Offset is the LEO, LastEpoch the leader epoch of the record before it, −1
	// where there is none (KIP-595).
	Offset         int64
	LastEpoch      protocol.LeaderEpoch
	LogStartOffset int64
	HighWatermark  int64
	// Throttled says that what is fetched counts for the follower's throttle.
	Throttled bool
}

// Position returns where this replica stands; ok is false where it does not
// follow.
func (p *Partition) Position() (at Position, ok bool) {
	p.truncation.Lock()
	defer p.truncation.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.role != roleFollower {
		return Position{}, false
	}
	at = Position{
		Leader: p.leader, LeaderEpoch: p.leaderEpoch,
		Offset: p.log.LEO(), LastEpoch: -1,
		LogStartOffset: p.log.LogStartOffset(), HighWatermark: p.highWatermark,
		Throttled: p.throttlesItselfLocked(),
	}
	if epoch, ok := p.log.LatestEpoch(); ok {
		at.LastEpoch = epoch
	}
	return at, true
}

// errMoved says that a replica does not stand any more where it stood when its
// leader was asked.
var errMoved = fmt.Errorf("the replica changed after the fetch was sent: %w", protocol.ErrFencedLeaderEpoch)

// followsLocked tells whether an answer to a question of that position is still
// of use: a late one of an earlier leader must not touch the log.
func (p *Partition) followsLocked(at Position) error {
	moved := p.role != roleFollower || p.leaderEpoch != at.LeaderEpoch
	if moved || p.log.LEO() != at.Offset {
		return errMoved
	}
	return nil
}

// AppendAsFollower appends what the leader answered to a fetch at a position,
// whole batches whose CRC was checked, none or more, and takes over how far the
// leader says that the log is committed, and where it starts.
func (p *Partition) AppendAsFollower(at Position, batches []byte, highWatermark, leaderLogStart int64) error {
	p.truncation.Lock()
	defer p.truncation.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.followsLocked(at); err != nil {
		return err
	}
	p.matchedIn = at.LeaderEpoch
	if len(batches) > 0 {
		defer p.writes.begin().Add(-1)
		if err := p.rewindLocked(at, batches); err != nil {
			return err
		}
		_, err := p.log.AppendAsFollower(batches)
		if p.appendFailed = err != nil; p.appendFailed {
			return fmt.Errorf("append to %s: %w", p.tp, err)
		}
		p.traffic.Add(ReplicatedIn, int64(len(batches)))
		if slices.Contains(p.adding, p.local) {
			p.traffic.Add(ReassignedIn, int64(len(batches)))
		}
	}
	// Of what the leader has committed, this replica knows what it has.
	leo := p.log.LEO()
	p.leaderHighWatermark = highWatermark
	if committed := min(highWatermark, leo); committed > p.highWatermark {
		p.highWatermark = committed
		if !p.waiters.empty() {
			p.waiters.wake(committed, leo) // consumers that read from here
		}
	}
	// The leader's start says what was deleted; what is not committed here, as
	// far as is known, stays until it is.
	if start := min(leaderLogStart, p.highWatermark); start > p.log.LogStartOffset() {
		if err := p.log.AdvanceLogStart(start); err != nil {
			return fmt.Errorf("advance the start of %s to %d: %w", p.tp, start, err)
		}
		p.unsavedStart = start
	}
	return nil
}

// Truncate cuts off what the leader does not have: its log parts from this
// replica's where epoch, or the largest below it that the leader knows, ends
// there at end. The next fetch may diverge again, in an earlier epoch.
func (p *Partition) Truncate(at Position, epoch protocol.LeaderEpoch, end int64) error {
	if err := p.keepBeforeTruncation(at, func() int64 { return divergence(epoch, end, p.log.EndOffsetFor) }); err != nil {
		return err
	}
	p.truncation.Lock()
	defer p.truncation.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.followsLocked(at); err != nil {
		return err
	}
	offset, committed := divergence(epoch, end, p.log.EndOffsetFor), p.highWatermark
	truncate, to := p.log.TruncateTo, offset
	if p.undoesCompactionLocked(offset) {
		truncate, to = p.log.TruncateFullyAndStartAt, min(offset, p.log.LogStartOffset())
	}
	if err := p.truncateLocked(truncate, to); err != nil {
		return err
	}
	if offset < committed { // only after an unclean election
		p.events.lost(p.tp, offset, committed)
	}
	p.events.truncated(p.tp, to, at.Offset)
	return nil
}

// divergence is the offset up to which two logs are the same for certain, when
// the other one says that epoch ends at end there, and endOffsetFor tells the
// same of this one. Where this one does not know the epoch, all of the epoch
// below stays, up to where the other may have more of it (KIP-101, KIP-279).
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

// truncateLocked shortens the log with one of its truncation methods. The caller holds
// truncation and mu; mu is released while the disk works.
func (p *Partition) truncateLocked(truncate func(int64) error, offset int64) error {
	p.cuts++
	p.highWatermark = min(p.highWatermark, offset)
	p.mu.Unlock()
	err := truncate(offset)
	p.mu.Lock()
	if err != nil {
		return fmt.Errorf("truncate %s to %d: %w", p.tp, offset, err)
	}
	return nil
}

// rewindLocked prepares for a batch that begins below the log end offset and ends at or
// above it. The leader sends one when DeleteRecords has put its log start offset inside
// a batch. This log has none of that batch, so no record is lost.
func (p *Partition) rewindLocked(at Position, batches []byte) error {
	b, _, err := batch.Next(batches)
	if err != nil || b.BaseOffset() >= at.Offset || b.LastOffset() < at.Offset {
		return nil // the append reports invalid batches
	}
	if b.BaseOffset() < p.log.LogStartOffset() {
		return p.truncateLocked(p.log.TruncateFullyAndStartAt, b.BaseOffset())
	}
	return p.truncateLocked(p.log.TruncateTo, b.BaseOffset())
}

// StartOver drops everything and goes on at an offset: the leader's log starts
// there, beyond this replica's end.
func (p *Partition) StartOver(at Position, offset int64) error {
	if err := p.keepBeforeTruncation(at, func() int64 { return offset }); err != nil {
		return err
	}
	p.truncation.Lock()
	defer p.truncation.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.followsLocked(at); err != nil {
		return err
	}
	if err := p.truncateLocked(p.log.TruncateFullyAndStartAt, offset); err != nil {
		return err
	}
	p.highWatermark = offset
	p.events.truncated(p.tp, offset, at.Offset)
	return nil
}
