package liveness

import (
	"encoding/json"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

// Backlog says which possible successors of a partition's leader lack records that the leader has acknowledged
// with acks=1. A leader describes each partition that has such a replica, and each partition that has an ELR.
type Backlog struct {
	Topic          string                  `json:"topic"`
	Partition      int32                   `json:"partition"`
	PartitionEpoch protocol.PartitionEpoch `json:"epoch"`
	// Behind are the replicas whose election would lose acknowledged records.
	Behind []protocol.NodeID `json:"behind,omitempty"`
	// Records is the largest number of records that one of them may lack.
	Records int64 `json:"records,omitempty"`
	// NeedsLeader is set if Behind is not empty, and every in-sync follower is in it.
	NeedsLeader bool `json:"needsLeader,omitempty"`
}

// TopicPartition returns the partition's name.
func (b Backlog) TopicPartition() protocol.TopicPartition {
	return protocol.TopicPartition{Topic: b.Topic, Partition: b.Partition}
}

// MaxBacklogs is the number of partitions that one heartbeat describes.
const MaxBacklogs = 500

// maxBacklogBytes has room for MaxBacklogs partitions with the longest topic names and dozens of replicas.
const maxBacklogBytes = MaxBacklogs * 1024

// Backlogs describes the partitions that one broker leads. It is encoded as JSON.
type Backlogs struct {
	// Partitions is sorted by topic and partition.
	Partitions []Backlog `json:"partitions,omitempty"`
	// BehindInOthers are the brokers that are behind in any partition that is omitted because of MaxBacklogs.
	BehindInOthers []protocol.NodeID `json:"behindInOthers,omitempty"`
	// BehindPeers has, for each peer, the brokers that its last response to a ping has named as behind. A new
	// active controller has no other source for a broker that has failed together with the previous one.
	BehindPeers map[protocol.NodeID][]protocol.NodeID `json:"behindPeers,omitempty"`
}

// NewBacklogs describes as many of the sorted partitions as fit into a heartbeat.
func NewBacklogs(all []Backlog) Backlogs {
	n := min(len(all), MaxBacklogs)
	return Backlogs{Partitions: all[:n], BehindInOthers: BehindInAny(all[n:])}
}

// BehindInAny returns the brokers that are behind in any of the partitions, sorted.
func BehindInAny(partitions []Backlog) (behind []protocol.NodeID) {
	for _, b := range partitions {
		behind = append(behind, b.Behind...)
	}
	slices.Sort(behind)
	return slices.Compact(behind)
}

// Tag adds the backlogs to a BrokerHeartbeat request, unless they are empty.
func (b Backlogs) Tag(tags *kmsg.Tags) {
	if len(b.Partitions) > 0 || len(b.BehindPeers) > 0 {
		encoded, _ := json.Marshal(b) // It has only numbers and text.
		wire.Backlogs.Set(tags, encoded)
	}
}

// BacklogsOf returns the backlogs of a BrokerHeartbeat request. A request without the field has none. If the field
// is not readable, the caller must assume that any follower is behind.
func BacklogsOf(tags *kmsg.Tags) (b Backlogs, isReadable bool) {
	encoded := wire.Backlogs.Value(tags)
	if len(encoded) == 0 {
		return Backlogs{}, true
	}
	if len(encoded) > maxBacklogBytes || json.Unmarshal(encoded, &b) != nil {
		return Backlogs{}, false
	}
	return b, true
}

// Find returns the description of a partition.
func (b Backlogs) Find(tp protocol.TopicPartition) (backlog Backlog, isDescribed bool) {
	i, found := slices.BinarySearchFunc(b.Partitions, tp, func(b Backlog, tp protocol.TopicPartition) int {
		return b.TopicPartition().Compare(tp)
	})
	if !found {
		return Backlog{}, false
	}
	return b.Partitions[i], true
}

// Behind returns the replicas of a partition that are known or assumed to lack acknowledged records.
func (b Backlogs) Behind(tp protocol.TopicPartition) []protocol.NodeID {
	if backlog, isDescribed := b.Find(tp); isDescribed {
		return backlog.Behind
	}
	return b.BehindInOthers
}

// NeedsLeader reports whether fencing the broker could lose acknowledged records of one of its partitions.
func (b Backlogs) NeedsLeader() bool {
	return len(b.BehindInOthers) > 0 || slices.ContainsFunc(b.Partitions, func(b Backlog) bool { return b.NeedsLeader })
}
