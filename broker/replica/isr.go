package replica

import (
	"slices"
	"time"

	"github.com/klamm/klamm/protocol"
)

// isrState is the leader's view of the ISR. The slices are shared with an image or a proposal, and
// are never modified.
type isrState struct {
	// committed is the ISR in the last image.
	committed []protocol.NodeID
	// proposed is the ISR that was sent to the controller and that no image has shown yet, or nil.
	proposed []protocol.NodeID
	// epochs are the broker epochs of the proposed members at the time of the proposal, so that it
	// cannot admit a later incarnation.
	epochs []protocol.BrokerEpoch
}

// inMaximal reports whether a replica is in the maximal ISR: committed or proposed (KIP-497). A
// proposed member counts at once, since the controller may already have accepted it and made it the
// leader. For the same reason, a member counts until its removal is committed.
func (s isrState) inMaximal(id protocol.NodeID) bool {
	return slices.Contains(s.committed, id) || slices.Contains(s.proposed, id)
}

// maximalSize returns the size of the maximal ISR.
func (s isrState) maximalSize() int {
	n := len(s.committed)
	for _, id := range s.proposed {
		if !slices.Contains(s.committed, id) {
			n++
		}
	}
	return n
}

// effectiveMinInSync returns the number of in-sync replicas that acks=all requires. It is at most
// the number of replicas. Otherwise a topic whose min.insync.replicas exceeds its replication
// factor could not be written at all.
func effectiveMinInSync(configured, replicas int) int {
	return max(1, min(configured, replicas))
}

// countsLocked reports whether an assigned replica raises the cap of min.insync.replicas. Unlike in
// Kafka, a replica that a reassignment adds counts only once it is in the ISR, so that a move does
// not stop writes. It still counts in the ELR, because the controller then relies on nothing being
// committed without it.
func (p *Partition) countsLocked(id protocol.NodeID) bool {
	return !slices.Contains(p.state.AddingReplicas, id) || slices.Contains(p.isr.committed, id) || slices.Contains(p.state.ELR, id)
}

// minInSyncLocked returns effectiveMinInSync for the replicas that count.
func (p *Partition) minInSyncLocked() int {
	counted := len(p.state.Replicas)
	for _, id := range p.state.AddingReplicas {
		if !p.countsLocked(id) {
			counted--
		}
	}
	return effectiveMinInSync(p.config.MinInSyncReplicas, counted)
}

// isrInput is everything that the ISR depends on.
type isrInput struct {
	local     protocol.NodeID
	committed []protocol.NodeID
	followers []follower
	// A follower must reach highWatermark and epochStart to join. Otherwise it could be elected
	// without a committed record, or before it has truncated an earlier leader's records. leo is
	// the leader's LEO.
	highWatermark, epochStart, leo int64
	now                            time.Time
	maxLag                         time.Duration
	// brokerEpoch returns a broker's epoch. ok is false if the broker may not join.
	brokerEpoch func(protocol.NodeID) (epoch protocol.BrokerEpoch, ok bool)
}

// nextISR returns the ISR that the leader should propose. It removes the members that have lagged
// for too long, and adds the followers that keep up (join.go). A changed ISR is sorted by broker ID,
// as in Kafka.
func nextISR(in isrInput) []protocol.NodeID {
	isr := make([]protocol.NodeID, 0, len(in.committed)+1)
	for _, id := range in.committed {
		i := slices.IndexFunc(in.followers, func(f follower) bool { return f.id == id })
		if id == in.local || (i >= 0 && !in.lags(in.followers[i])) {
			isr = append(isr, id)
		}
	}
	for _, f := range in.followers {
		if !slices.Contains(in.committed, f.id) && in.admits(f) {
			isr = append(isr, f.id)
		}
	}
	if !slices.Equal(isr, in.committed) {
		slices.Sort(isr)
	}
	return isr
}

func (in *isrInput) lags(f follower) bool {
	return (f.leo != in.leo || f.awaited) && in.now.Sub(f.caughtUp) > in.maxLag
}

func (in *isrInput) admits(f follower) bool {
	if !f.canJoinISR(in.highWatermark, in.epochStart) {
		return false
	}
	epoch, ok := in.brokerEpoch(f.id)
	return ok && (f.epoch == epoch || f.epoch < 0)
}
