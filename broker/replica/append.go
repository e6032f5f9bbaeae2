package replica

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// Appended is the result of an append. Pass it to Committed to learn whether the batch is
// committed.
type Appended struct {
	storage.AppendResult
	// LeaderEpoch is the epoch under which the batch was appended.
	LeaderEpoch protocol.LeaderEpoch
}

// AppendAsLeader appends a batch that was validated with Config. It sets the base offset and leader
// epoch in the caller's buffer. The caller sets inSync for acks=all. AppendAsLeader then returns
// NOT_ENOUGH_REPLICAS while the ISR is below the minimum.
//
// On return the batch is in the log. If this broker is the only in-sync replica, the high watermark
// has passed it too, unless FlushDue is set. The caller must then call Flush before it responds.
func (p *Partition) AppendAsLeader(batch []byte, inSync bool, opts storage.AppendOptions) (Appended, error) {
	for {
		appended, err := p.append(batch, inSync, opts)
		search, ok := errors.AsType[*storage.RemoteSearch](err)
		if !ok || p.tier == nil {
			return appended, err
		}
		if err := p.continueSearch(search); err != nil {
			return Appended{}, err
		}
	}
}

func (p *Partition) append(batch []byte, inSync bool, opts storage.AppendOptions) (Appended, error) {
	p.lockForWrite()
	defer p.mu.Unlock()
	return p.appendLocked(batch, inSync, opts)
}

// continueSearch passes the next block from remote storage to the log's search for a duplicate. An
// append must not wait for a download, so the producer gets REQUEST_TIMED_OUT and retries until the
// block is in memory. That code fits because clients know that a batch that timed out may have been
// stored.
func (p *Partition) continueSearch(search *storage.RemoteSearch) error {
	blocks, _, err := p.readRemote(search.Offset(), 1)
	switch {
	case err != nil:
		return fmt.Errorf("append to %s: %s: %w", p.tp, search.Error(), err)
	case blocks == nil:
		return fmt.Errorf("append to %s: %s, and are being downloaded: %w", p.tp, search.Error(), protocol.ErrRequestTimedOut)
	}
	return search.Continue(blocks)
}

// AppendInEpoch is AppendAsLeader for a writer whose state belongs to one leader
// epoch, such as a coordinator. It returns protocol.ErrNotLeaderForPartition unless
// this broker leads the partition in exactly that epoch.
func (p *Partition) AppendInEpoch(epoch protocol.LeaderEpoch, batch []byte, inSync bool, opts storage.AppendOptions) (Appended, error) {
	p.lockForWrite()
	defer p.mu.Unlock()
	if p.state.LeaderEpoch != epoch || p.role != roleLeader {
		return Appended{}, fmt.Errorf("this broker does not lead %s in leader epoch %d: %w",
			p.tp, epoch, protocol.ErrNotLeaderForPartition)
	}
	return p.appendLocked(batch, inSync, opts)
}

func (p *Partition) appendLocked(batch []byte, inSync bool, opts storage.AppendOptions) (Appended, error) {
	if err := p.checkWritableLocked(); err != nil {
		return Appended{}, err
	}
	if guard, ok := p.tier.(ProducerGuard); ok && p.config.Log.Tiered && !opts.Coordinator {
		if err := guard.RefusesProducers(); err != nil {
			return Appended{}, err
		}
	}
	if minimum := p.minInSyncLocked(); inSync && len(p.isr.committed) < minimum {
		return Appended{}, fmt.Errorf("%s has %d in-sync replicas, but min.insync.replicas requires %d: %w",
			p.tp, len(p.isr.committed), minimum, protocol.ErrNotEnoughReplicas)
	}
	defer p.writes.begin().Add(-1)
	result, err := p.log.AppendAsLeader(batch, p.state.LeaderEpoch, opts)
	if err != nil {
		_, searches := errors.AsType[*storage.RemoteSearch](err)
		if !searches && errors.Is(err, protocol.ErrOutOfOrderSequenceNumber) && p.awaitSilentFollowersLocked(time.Now()) {
			// The missing batches may be on a new leader. librdkafka treats a sequence error as
			// fatal.
			return Appended{}, fmt.Errorf("%s lacks the producer's earlier batches, and an in-sync follower does not fetch: %w",
				p.tp, protocol.ErrNotLeaderForPartition)
		}
		return Appended{}, fmt.Errorf("append to %s: %w", p.tp, err)
	}
	if result.FlushDue {
		p.leading.unflushedFrom = min(p.leading.unflushedFrom, result.FirstOffset)
		p.leading.unflushedTo = max(p.leading.unflushedTo, result.LastOffset+1)
	}
	if !inSync {
		p.acknowledgeLocked(result)
	}
	p.advanceLocked()
	return Appended{AppendResult: result, LeaderEpoch: p.state.LeaderEpoch}, nil
}

// followerSilence is twice the default of replica.fetch.wait.max.ms.
const followerSilence = time.Second

// awaitSilentFollowersLocked marks the in-sync followers that have stopped fetching, and reports
// whether there are any. One of them may have become the leader.
func (p *Partition) awaitSilentFollowersLocked(now time.Time) (found bool) {
	p.waiters.recordWatchedFetches()
	for i := range p.leading.followers {
		f := &p.leading.followers[i]
		if slices.Contains(p.isr.committed, f.id) && min(now.Sub(f.fetched), now.Sub(f.caughtUp)) > followerSilence {
			f.awaited, found = true, true
		}
	}
	if found {
		p.waiters.wakeWatches() // an awaited follower's next fetch must read this partition
	}
	return found
}

// Committed reports whether the high watermark has passed an append. It returns an error if the
// leadership has ended, or if the append was committed with fewer in-sync replicas than acks=all
// requires.
func (p *Partition) Committed(a Appended) (bool, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.role != roleLeader || a.LeaderEpoch < p.leading.since {
		return false, protocol.ErrNotLeaderForPartition
	}
	if p.highWatermark <= a.LastOffset {
		return false, nil
	}
	if p.isr.maximalSize() < p.minInSyncLocked() {
		return false, protocol.ErrNotEnoughReplicasAfterAppend
	}
	return true, nil
}

// ParkForCommit parks a waiter until the result of Committed may have changed.
func (p *Partition) ParkForCommit(w *Waiter, a Appended) {
	p.mu.Lock()
	epoch := p.state.LeaderEpoch
	p.mu.Unlock()
	// Use the current epoch, so that the wait continues under a later epoch of the same leader. If
	// the epoch changes before Park, the waiter wakes at once.
	w.Park(p, Condition{HighWatermark: a.LastOffset + 1, LEO: Never, LeaderEpoch: epoch})
}
