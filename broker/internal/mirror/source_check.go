package mirror

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/peer"
)

// maxPartitionWitnesses is how many further brokers describe the topics in each round. Asking all would make the cost
// grow with the product of the brokers and the partitions.
const maxPartitionWitnesses = 3

// checkWithOtherBrokers fails if a broker of the source shows that the seed's description of these topics is outdated.
// A broker that is cut off from its cluster still names itself as the leader, with high watermarks that its successors
// have passed. It also omits the partitions that were added since.
func (s *source) checkWithOtherBrokers(ctx context.Context, topics []*kmsg.MetadataResponseTopic) error {
	leaders := make(map[int32]bool)
	var names []string
	for _, t := range topics {
		names = append(names, *t.Topic)
		for _, p := range t.Partitions {
			leaders[p.Leader] = true
		}
	}
	witnesses := 0
	for _, address := range slices.Sorted(maps.Values(s.brokers)) {
		requested := []string{} // nil would request all topics
		if address != s.seed && witnesses < maxPartitionWitnesses {
			requested = append(requested, names...)
		}
		var resp *kmsg.MetadataResponse
		err := s.with(ctx, address, func(conn peer.Conn) (err error) {
			resp, err = s.describeTopics(ctx, conn, requested)
			return err
		})
		if err != nil {
			continue // a broker that is down must not delay the others' partitions
		}
		if len(requested) > 0 {
			witnesses++
		}
		got := newBrokerMetadata(address, requested, resp)
		for _, id := range slices.Sorted(maps.Keys(leaders)) {
			if got.brokers[id] == "" {
				s.seed = ""
				return fmt.Errorf("broker %d of the source acts as a leader, but the broker at %s does not list it, so it may be cut off from its cluster", id, address)
			}
		}
		if i := slices.IndexFunc(topics, got.hasMorePartitions); i >= 0 {
			s.seed = address
			return topicErrorf(names[i], "the source's broker at %s lists more partitions of %s than another broker does", address, names[i])
		}
	}
	return nil
}

// hasMorePartitions reports whether this response has the same topic with further partitions.
func (c cluster) hasMorePartitions(t *kmsg.MetadataResponseTopic) bool {
	own := c.topics[*t.Topic]
	return own != nil && own.TopicID == t.TopicID && len(own.Partitions) > len(t.Partitions)
}
