package replica

import (
	"slices"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// action is what a change of the metadata means for the replica on this broker.
type action int

const (
	// actionNone means that nothing changes here, or that the change is stale.
	actionNone action = iota
	// actionLead makes this broker the leader in a new leader epoch.
	actionLead
	// actionUpdate changes the ISR, the replicas or the partition epoch within a leader epoch.
	actionUpdate
	// actionFollow makes this replica a follower. The partition may have no leader.
	actionFollow
	// actionDelete removes the replica, because its topic was deleted or it was reassigned.
	actionDelete
)

func (a action) String() string {
	return [...]string{"none", "lead", "update", "follow", "delete"}[a]
}

// localState is a partition's state on this broker before a change.
type localState struct {
	hosted         bool // there is a replica here
	leaderEpoch    protocol.LeaderEpoch
	partitionEpoch protocol.PartitionEpoch
}

// transition chooses the action of broker local for a partition. after is nil if the partition was
// deleted. A leader epoch below the known one is ignored: images come in order, so it can only be
// stale.
func transition(local protocol.NodeID, now localState, after *metadata.Partition) action {
	switch {
	case after == nil || !slices.Contains(after.Replicas, local):
		if now.hosted {
			return actionDelete
		}
		return actionNone
	case !now.hosted:
		if after.Leader == local {
			return actionLead
		}
		return actionFollow
	case after.LeaderEpoch < now.leaderEpoch:
		return actionNone
	case after.LeaderEpoch > now.leaderEpoch:
		if after.Leader == local {
			return actionLead
		}
		return actionFollow
	case after.PartitionEpoch > now.partitionEpoch:
		return actionUpdate
	}
	return actionNone
}
