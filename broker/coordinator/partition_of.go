package coordinator

import "github.com/klamm/klamm/internal/cluster/clusterstate"

// PartitionOf returns the partition that has a key's state, as Kafka chooses it.
func PartitionOf(key string, partitions int) int32 {
	return clusterstate.CoordinatorPartition(key, partitions)
}
