package replica

import (
	"fmt"
	"slices"

	"github.com/klamm/klamm/protocol"
)

// UpToHighWatermark makes DeleteRecords delete everything that consumers can see.
const UpToHighWatermark int64 = -1

// Deletion is the result of DeleteRecords. Pass it to Deleted to learn whether all replicas have
// applied it.
type Deletion struct {
	// Before is the first offset that stays.
	Before int64
}

// DeleteRecords raises the log start offset to offset, which may be UpToHighWatermark. It changes
// nothing at or below the current log start offset. Followers learn the new one from their fetches;
// see Deleted.
func (p *Partition) DeleteRecords(offset int64) (Deletion, error) {
	p.lockForWrite()
	defer p.mu.Unlock()
	if err := p.checkWritableLocked(); err != nil {
		return Deletion{}, err
	}
	if !p.config.Deletes {
		return Deletion{}, protocol.Errorf(protocol.ErrPolicyViolation,
			"Records of partition %s cannot be deleted due to the configured policy", p.tp)
	}
	if offset == UpToHighWatermark {
		offset = p.highWatermark
	}
	if offset < 0 || offset > p.highWatermark {
		return Deletion{}, fmt.Errorf("delete %s up to %d, the high watermark is %d: %w",
			p.tp, offset, p.highWatermark, protocol.ErrOffsetOutOfRange)
	}
	if err := p.log.AdvanceLogStart(offset); err != nil {
		return Deletion{}, fmt.Errorf("advance log start of %s: %w", p.tp, err)
	}
	p.waiters.wakeWatches() // followers must learn the new log start offset
	return Deletion{Before: offset}, nil
}

// SaveDeletion makes the log start offsets of this replica's log directory durable. It syncs, or
// waits for a sync in progress. A follower calls it before it reports the offset to its leader
// (FlushFollowed), so that no crash brings deleted records back. Kafka leaves that to a checkpoint
// once a minute.
func (p *Partition) SaveDeletion() error {
	p.mu.Lock()
	log := p.log
	p.mu.Unlock()
	if log == nil {
		return protocol.ErrNotLeaderForPartition
	}
	if err := log.SaveLogStart(); err != nil {
		return fmt.Errorf("save log start of %s: %w", p.tp, err)
	}
	return nil
}

// Deleted returns the low watermark and whether it has reached the deletion. The low
// watermark is the lowest log start offset of the replicas that are alive or could win a
// clean election. Kafka counts only the former, so an election can undo its deletions.
//
// If alive is nil, the brokers that are not fenced count as alive.
func (p *Partition) Deleted(d Deletion, alive func(protocol.NodeID) bool) (low int64, done bool, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.checkRoleLocked(-1); err != nil {
		return -1, false, err
	}
	if alive == nil {
		alive = p.events.isAlive
	}
	low = p.lowWatermarkLocked(alive)
	return low, low >= d.Before, nil
}

// ParkForDeletion parks a waiter until Deleted(d, nil) reports the deletion as done, or the role changes.
func (p *Partition) ParkForDeletion(w *Waiter, d Deletion) {
	p.mu.Lock()
	epoch := p.state.LeaderEpoch
	p.mu.Unlock()
	w.Park(p, Condition{HighWatermark: Never, LEO: Never, LowWatermark: d.Before, LeaderEpoch: epoch})
}

// lowWatermarkLocked computes the low watermark. A follower that has not reported its log start
// offset yet counts as 0. Whatever can raise the result must call wakeDeletionsLocked.
func (p *Partition) lowWatermarkLocked(alive func(protocol.NodeID) bool) int64 {
	low := p.log.LogStartOffset()
	for _, f := range p.leading.followers {
		if alive(f.id) || p.isr.inMaximal(f.id) || slices.Contains(p.state.ELR, f.id) {
			low = min(low, f.start)
		}
	}
	return low
}

func (p *Partition) meetsLowWatermarkLocked(at *waitEntry) bool {
	return at.cond.LowWatermark > 0 && p.lowWatermarkLocked(p.events.isAlive) >= at.cond.LowWatermark
}

// wakeDeletionsLocked wakes the requests whose deletion is done.
func (p *Partition) wakeDeletionsLocked() { p.waiters.wakeIf(p.meetsLowWatermarkLocked) }

func (m *Manager) isAlive(id protocol.NodeID) bool {
	b, ok := m.image.Load().Broker(id)
	return ok && !b.Fenced
}
