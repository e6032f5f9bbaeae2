package replica

import (
	"slices"
	"time"

	"github.com/klamm/klamm/internal/cluster/balancerstate"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/quota"
)

// A replication throttle (KIP-73) limits replicas that are catching up, mainly those of
// reassignments. Neither side throttles a replica for which the high watermark waits, because that would
// delay the producers. The new replicas of the balancer's moves are throttled without a topic config.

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
	if !slices.Contains(p.state.AddingReplicas, replica) {
		return false
	}
	added, ok := p.config.automatic[p.tp.Partition]
	return ok && added == replica
}

// leaderThrottledLocked reports whether a follower's fetch counts toward the leader throttle.
func (p *Partition) leaderThrottledLocked(req FetchRequest) bool {
	if req.Throttle == nil || req.Replica < 0 || p.role != roleLeader || p.isr.inMaximal(req.Replica) {
		return false
	}
	if !p.config.LeaderThrottled.Has(p.tp.Partition) && !p.isAutomaticLocked(req.Replica) {
		return false
	}
	f := p.followerLocked(req.Replica)
	if f == nil {
		return true
	}
	_, isCandidate := p.judgeCandidateLocked(f, req, p.log.LEO(), time.Now())
	return !isCandidate
}

// MaxThrottledBurst limits a throttled response to what the rate allows in this time, or to 1 MiB. Its bytes
// are counted only afterwards, so a larger response would exceed the rate by more.
const MaxThrottledBurst = 250 * time.Millisecond

// minThrottledBytes is the lowest limit that a leader's throttle sets for a response.
const minThrottledBytes = 1 << 20

func maxThrottledBytes(rate *quota.Rate) int {
	return max(int(rate.BytesIn(MaxThrottledBurst)), minThrottledBytes)
}

// followerThrottledLocked reports whether this replica's fetches count toward the follower throttle.
func (p *Partition) followerThrottledLocked() bool {
	return (p.config.FollowerThrottled.Has(p.tp.Partition) || p.isAutomaticLocked(p.local)) && p.isBehindLocked()
}

// isBehindLocked reports whether this follower is outside of the ISR and may have a backlog.
func (p *Partition) isBehindLocked() bool {
	return !slices.Contains(p.isr.committed, p.local) && (p.following.matchedIn != p.state.LeaderEpoch || p.following.hasBacklog)
}
