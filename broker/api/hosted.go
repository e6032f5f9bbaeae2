package api

import (
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// findTopic finds a topic by its ID or its name.
func findTopic(img *metadata.Image, byID bool, name string, id protocol.UUID) (*metadata.Topic, protocol.Error) {
	if byID {
		if t, ok := img.TopicByID(id); ok {
			return t, protocol.None
		}
		return nil, protocol.ErrUnknownTopicID
	}
	if t, ok := img.Topic(name); ok {
		return t, protocol.None
	}
	return nil, protocol.ErrUnknownTopicOrPartition
}

// hosted returns this broker's replica of a partition. It returns UNKNOWN_TOPIC_OR_PARTITION if the
// metadata lacks the partition, and NOT_LEADER_OR_FOLLOWER if only other brokers have it.
func hosted(img *metadata.Image, partitions partitionSource, tp protocol.TopicPartition) (*replica.Partition, error) {
	topic, ok := img.Topic(tp.Topic)
	if !ok {
		return nil, protocol.ErrUnknownTopicOrPartition
	}
	if _, ok := topic.Partition(tp.Partition); !ok {
		return nil, protocol.ErrUnknownTopicOrPartition
	}
	p, ok := partitions.Partition(topic.ID, tp.Partition)
	if !ok {
		return nil, protocol.ErrNotLeaderForPartition
	}
	return p, nil
}
