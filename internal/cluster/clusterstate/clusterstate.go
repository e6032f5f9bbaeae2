// Package clusterstate has the questions about a metadata image that the controller and the brokers
// must answer alike. A broker uses them to predict a decision of the controller.
package clusterstate

import (
	"slices"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// IsActive reports whether a broker may lead: it is registered, unfenced, and not in controlled shutdown.
func IsActive(img *metadata.Image, id protocol.NodeID) bool {
	b, registered := img.Broker(id)
	return registered && !b.Fenced && !b.InControlledShutdown
}

// IsCordoned reports whether all log directories of a broker are cordoned, so that it gets no new replicas (KIP-1066).
func IsCordoned(b *metadata.Broker) bool {
	return len(b.LogDirs) > 0 && len(Without(b.LogDirs, b.CordonedLogDirs...)) == 0
}

// FirstUnfenced returns the unfenced broker with the lowest ID, or NoNode. That broker does the
// cluster's work that belongs to no leader.
func FirstUnfenced(img *metadata.Image) protocol.NodeID {
	lowest := protocol.NoNode
	for b := range img.Brokers() {
		if !b.Fenced && (lowest == protocol.NoNode || b.ID < lowest) {
			lowest = b.ID
		}
	}
	return lowest
}

// IsDirOnline reports whether a broker's log directory is online. A replica without a directory counts as online.
func IsDirOnline(img *metadata.Image, id protocol.NodeID, dir protocol.UUID) bool {
	switch dir {
	case protocol.UnassignedDir, protocol.MigratingDir:
		return true
	case protocol.LostDir:
		return false
	}
	b, registered := img.Broker(id)
	return registered && (len(b.LogDirs) == 0 || slices.Contains(b.LogDirs, dir))
}

// IsReassigning reports whether a partition has a reassignment in progress.
func IsReassigning(p *metadata.Partition) bool {
	return len(p.AddingReplicas) > 0 || len(p.RemovingReplicas) > 0
}

// Without returns the IDs that are not among out, in their order, or nil if none is left.
func Without[ID protocol.NodeID | protocol.UUID](ids []ID, out ...ID) (rest []ID) {
	for _, id := range ids {
		if !slices.Contains(out, id) {
			rest = append(rest, id)
		}
	}
	return rest
}

// LeadsAnyPartition reports whether a broker is the leader of a partition.
func LeadsAnyPartition(img *metadata.Image, id protocol.NodeID) bool {
	for _, p := range img.PartitionsOn(id) {
		if p.Leader == id {
			return true
		}
	}
	return false
}

// UnfencedPeers returns the IDs of the unfenced brokers, except for one broker.
func UnfencedPeers(img *metadata.Image, except protocol.NodeID) (ids []protocol.NodeID) {
	for b := range img.Brokers() {
		if !b.Fenced && b.ID != except {
			ids = append(ids, b.ID)
		}
	}
	return ids
}
