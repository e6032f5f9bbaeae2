package txnstate

import (
	"slices"

	"github.com/klamm/klamm/protocol"
)

// AppendPartitions appends a topic's partitions, as requests and records nest them.
func AppendPartitions(partitions []protocol.TopicPartition, topic string, ids []int32) []protocol.TopicPartition {
	for _, id := range ids {
		partitions = append(partitions, protocol.TopicPartition{Topic: topic, Partition: id})
	}
	return partitions
}

// SortedSet sorts partitions in place and removes repetitions.
func SortedSet(partitions []protocol.TopicPartition) []protocol.TopicPartition {
	slices.SortFunc(partitions, protocol.TopicPartition.Compare)
	return slices.Compact(partitions)
}
