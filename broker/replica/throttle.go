package replica

import (
	"slices"

	"github.com/klamm/klamm/internal/cluster/balancerstate"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// A replication throttle (KIP-73) limits replicas that are catching up, mainly those of
// reassignments. Neither side throttles an in-sync replica, because it would fall out of the ISR.
// The new replicas of the balancer's moves are throttled without a topic config.
//
// A replica that is being added is no longer throttled once it has all that the leader had at its last
// fetch. It joins the ISR only by a fetch at the high watermark, which steady writes would move during
// every pause.

// automaticMoves returns TopicConfig.automatic.
func automaticMoves(img *metadata.Image, topic string) (added map[int32]protocol.NodeID) {
	for e := range balancerstate.EntriesOf(img, topic) {
		if e.State == nil {
			continue
		}
		if added == nil {
			added = make(map[int32]protocol.NodeID)
		}
		added[e.Partition] = e.To
	}
	return added
}

// isAutomaticLocked reports whether the balancer is adding a replica.
func (p *Partition) isAutomaticLocked(replica protocol.NodeID) bool {
	if !slices.Contains(p.adding, replica) {
		return false
	}
	added, ok := p.config.automatic[p.tp.Partition]
	return ok && added == replica
}

// leaderThrottledLocked reports whether a follower's fetch counts toward the leader throttle.
func (p *Partition) leaderThrottledLocked(req FetchRequest) bool {
	if req.Throttle == nil || req.Replica < 0 || p.role != roleLeader || slices.Contains(p.isr.committed, req.Replica) {
		return false
	}
	if !p.config.LeaderThrottled.Has(p.tp.Partition) && !p.isAutomaticLocked(req.Replica) {
		return false
	}
	f := p.followerLocked(req.Replica)
	hasCaughtUp := f != nil && f.leo != unknownLEO && req.Offset >= f.fetchedEnd
	return !hasCaughtUp || !slices.Contains(p.adding, req.Replica)
}

// followerThrottledLocked reports whether this replica's fetches count toward the follower throttle.
func (p *Partition) followerThrottledLocked() bool {
	if !p.config.FollowerThrottled.Has(p.tp.Partition) && !p.isAutomaticLocked(p.local) || slices.Contains(p.isr.committed, p.local) {
		return false
	}
	hasCaughtUp := p.matchedIn == p.leaderEpoch && p.log.LEO() >= p.leaderHighWatermark
	return !hasCaughtUp || !slices.Contains(p.adding, p.local)
}
