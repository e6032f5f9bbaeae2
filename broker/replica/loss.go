package replica

import (
	"slices"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// The records that an unclean election has lost become known only when the replicas that had them
// return and truncate. The leader logs the loss, and the controller stores it in the record that
// adds the replica to the ISR again.

// recovering is the leader recovery state after an election that may have lost records (KIP-704).
const recovering int8 = 1

// diverged is the state of a follower's log at its first diverging fetch.
type diverged struct {
	end, highWatermark int64
	leaderEnd          int64 // where the follower's last epoch ends on the leader
	epoch              protocol.BrokerEpoch
}

// uncleanLocked reports whether an image makes this broker the leader although it was not in sync.
// It ignores the first image after a start, because that election may be old.
func (p *Partition) uncleanLocked(after *metadata.Partition) bool {
	if len(after.Replicas) == 1 && len(p.state.Replicas) <= 1 {
		return false // no other replica can have had more
	}
	isFirstImage := p.state.PartitionEpoch < 0
	if isFirstImage || after.LeaderRecovery != recovering {
		return false
	}
	// One unclean election can follow another before the first leader has recovered.
	wasOutOfSync := len(p.isr.committed) > 0 && !slices.Contains(p.isr.committed, p.local)
	return p.state.LeaderRecovery != recovering || wasOutOfSync
}

// followerDiverges records a follower's diverging fetch.
func (p *Partition) followerDiverges(req FetchRequest, epoch protocol.LeaderEpoch, leaderEnd int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if f := p.followerLocked(req.Replica); f != nil && p.role == roleLeader && p.state.LeaderEpoch == epoch && f.diverged == nil {
		f.diverged = &diverged{end: req.Offset, highWatermark: req.HighWatermark, leaderEnd: leaderEnd, epoch: req.ReplicaEpoch}
	}
}

// recordTruncationLocked records that a diverged follower has truncated to offset. The truncated
// records are a loss only if they were committed, or if this leader was elected uncleanly.
func (p *Partition) recordTruncationLocked(f *follower, offset int64) {
	d := f.diverged
	f.diverged = nil
	if d.epoch != f.epoch {
		return // the broker has restarted, possibly with another disk
	}
	if (p.config.Log.Compaction.Enabled || p.config.Log.Tiered) && offset <= p.log.LogStartOffset() {
		offset = max(offset, d.leaderEnd) // it also discarded the records that it fetches again
	}
	loss := protocol.Loss{From: offset, To: d.end, Committed: offset}
	if d.highWatermark != Never {
		loss.Committed = max(offset, min(d.highWatermark, d.end))
	}
	if loss.IsZero() || (loss.Committed == offset && p.state.LeaderRecovery != recovering) {
		return
	}
	f.loss = f.loss.With(loss)
	p.events.followerLostRecords(p.tp, f.id, loss)
}

// lossLocked returns the combined losses of the followers that join the ISR.
func (p *Partition) lossLocked(isr []protocol.NodeID) (loss protocol.Loss) {
	for i := range p.leading.followers {
		f := &p.leading.followers[i]
		if slices.Contains(isr, f.id) && !slices.Contains(p.isr.committed, f.id) {
			loss = loss.With(f.loss)
		}
	}
	return loss
}

func (p *Partition) followerLocked(id protocol.NodeID) *follower {
	for i := range p.leading.followers {
		if p.leading.followers[i].id == id {
			return &p.leading.followers[i]
		}
	}
	return nil
}
