package replica

import "slices"

// A replication throttle (KIP-73) limits replicas that are catching up, mainly those of
// reassignments. Neither side throttles an in-sync replica, because it would fall out of the ISR.

// leaderThrottledLocked reports whether a follower's fetch counts toward the leader throttle.
func (p *Partition) leaderThrottledLocked(req FetchRequest) bool {
	return req.Throttle != nil && req.Replica >= 0 && p.role == roleLeader &&
		p.config.LeaderThrottled.Has(p.tp.Partition) && !slices.Contains(p.isr.committed, req.Replica)
}

// followerThrottledLocked reports whether this replica's fetches count toward the follower throttle.
func (p *Partition) followerThrottledLocked() bool {
	return p.config.FollowerThrottled.Has(p.tp.Partition) && !slices.Contains(p.isr.committed, p.local)
}
