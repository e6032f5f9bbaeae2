package fetch

import (
	"cmp"
	"slices"

	shared "github.com/klamm/klamm/api"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// preferredReadReplica returns the other replica from which a consumer should read a partition. It returns
// false if this broker should serve it. A follower outside of the ISR may never get the next record, so it
// names the leader. An error would not do, because clients then fetch from the same follower again.
func (run *fetchRun) preferredReadReplica(it *fetchItem) (protocol.NodeID, bool) {
	if !run.mayRedirect() {
		return protocol.NoNode, false
	}
	if leader := it.partition.LeaderIfOutOfSync(); leader != protocol.NoNode && run.replica == protocol.NoNode {
		return leader, true
	}
	leader, followers := it.partition.ReadReplicas(it.params.offset)
	return nearest(run.h.images.Image(), run.listener, run.rack, leader, followers)
}

func (run *fetchRun) mayRedirect() bool {
	return run.rack != "" && !run.follower && run.h.cfg.RackAware
}

// nearest chooses like Kafka's RackAwareReplicaSelector: the leader if it is in the consumer's
// rack, otherwise the most caught-up follower in that rack, otherwise the leader. It returns false
// for the leader.
func nearest(img *metadata.Image, listener, rack string, leader protocol.NodeID, followers []replica.ReadReplica) (protocol.NodeID, bool) {
	inRack := func(id protocol.NodeID) bool {
		b, ok := img.Broker(id)
		if !ok || b.Rack == nil || *b.Rack != rack {
			return false
		}
		_, reachable := shared.Endpoint(b.Endpoints, listener)
		return reachable
	}
	followers = slices.DeleteFunc(followers, func(r replica.ReadReplica) bool { return !inRack(r.ID) })
	if len(followers) == 0 || inRack(leader) {
		return protocol.NoNode, false
	}
	return slices.MaxFunc(followers, func(a, b replica.ReadReplica) int {
		return cmp.Or(cmp.Compare(a.LEO, b.LEO), a.CaughtUp.Compare(b.CaughtUp), cmp.Compare(a.ID, b.ID))
	}).ID, true
}
