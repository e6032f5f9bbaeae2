package replica

import (
	"slices"
	"time"

	"github.com/klamm/klamm/protocol"
)

// ReadReplica is a follower that consumers may read from instead of the leader
// (KIP-392).
type ReadReplica struct {
	ID  protocol.NodeID
	LEO int64
	// CaughtUp is when the follower was last caught up with the leader.
	CaughtUp time.Time
}

// ReadReplicas returns the leader, which is this broker, and the in-sync followers that have the
// offset. It omits followers outside of the ISR, because their consumers could lag without limit.
// If this broker is not the leader, it returns NoNode and no followers.
func (p *Partition) ReadReplicas(offset int64) (leader protocol.NodeID, followers []ReadReplica) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.role != roleLeader {
		return protocol.NoNode, nil
	}
	for _, f := range p.leading.followers {
		if f.start <= offset && offset <= f.leo && slices.Contains(p.isr.committed, f.id) {
			followers = append(followers, ReadReplica{ID: f.id, LEO: f.leo, CaughtUp: f.caughtUp})
		}
	}
	return p.local, followers
}

// LeaderIfOutOfSync returns the leader if this broker is a follower outside of the ISR, and otherwise NoNode.
func (p *Partition) LeaderIfOutOfSync() protocol.NodeID {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.role == roleLeader || slices.Contains(p.isr.committed, p.local) {
		return protocol.NoNode
	}
	return p.state.Leader
}
