package group

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

// wasRevoking reports whether a member owned a partition when it last joined, and no member has been assigned that
// partition. A cooperative assignor (KIP-429) leaves such a partition without an owner until the member has revoked it
// and joined again. A new process has nothing to revoke, and would never start that second rebalance.
func (t *turn) wasRevoking(g *group, m *member) bool {
	var subscribed kmsg.ConsumerMemberMetadata
	if g.protocolType != consumerType || subscribed.ReadFrom(m.metadata(g.protocolName())) != nil || len(subscribed.OwnedPartitions) == 0 {
		return false
	}
	img, subscribedTopics := t.cfg.Broker.Image(), g.subscriptions()
	unassigned := make(map[protocol.TopicPartition]bool)
	for _, owned := range subscribed.OwnedPartitions {
		_, isSubscribed := subscribedTopics[owned.Topic]
		topic, exists := img.Topic(owned.Topic)
		for _, partition := range owned.Partitions {
			if isSubscribed && exists && int(partition) < topic.NumPartitions() {
				unassigned[protocol.TopicPartition{Topic: owned.Topic, Partition: partition}] = true
			}
		}
	}
	// The member's own assignment comes first, because it usually settles the question.
	for _, assignee := range slices.Concat([]*member{m}, g.members) {
		if len(unassigned) == 0 {
			break
		}
		var assigned kmsg.ConsumerMemberAssignment
		_ = assigned.ReadFrom(assignee.assignment) // a member may have no assignment
		for _, topic := range assigned.Topics {
			for _, partition := range topic.Partitions {
				delete(unassigned, protocol.TopicPartition{Topic: topic.Topic, Partition: partition})
			}
		}
	}
	return len(unassigned) > 0
}
