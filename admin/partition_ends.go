package admin

import (
	"context"
	"math"

	"github.com/klamm/klamm/protocol"
)

// PartitionEnd is a partition's high watermark and its brokers. Unknown numbers are -1, so a partition
// with a Leader and without a HighWatermark names a broker that has not responded.
type PartitionEnd struct {
	protocol.TopicPartition
	TopicID       protocol.UUID
	Leader        int32
	Replicas, ISR []int32
	HighWatermark int64
}

// PartitionEnds lists all partitions that the principal may describe, by topic and number.
func (c *Client) PartitionEnds(ctx context.Context) ([]PartitionEnd, error) {
	ends, _, err := c.FirstPartitionEnds(ctx, math.MaxInt)
	return ends, err
}

// FirstPartitionEnds is PartitionEnds for at most limit partitions. total also counts the others,
// whose leaders are not asked.
func (c *Client) FirstPartitionEnds(ctx context.Context, limit int) (first []PartitionEnd, total int, err error) {
	err = c.run(ctx, func(ctx context.Context) error {
		resp, err := c.metadata(ctx)
		if err != nil {
			return err
		}
		total = countPartitions(resp.Topics)
		topics := firstPartitions(resp.Topics, limit)
		ends := c.listOffsets(ctx, latestTimestamp, false, topics...)
		for _, t := range topics {
			for _, p := range t.Partitions {
				tp := protocol.TopicPartition{Topic: text(t.Topic), Partition: p.Partition}
				first = append(first, PartitionEnd{tp, t.TopicID, p.Leader, p.Replicas, p.ISR, ends[topicIndex{tp.Topic, tp.Partition}].offset})
			}
		}
		return nil
	})
	return first, total, err
}

// firstPartitions returns the topics with the first limit of their partitions.
func firstPartitions(topics []topicMetadata, limit int) (first []topicMetadata) {
	for _, t := range topics {
		if limit <= 0 {
			break
		}
		t.Partitions = t.Partitions[:min(len(t.Partitions), limit)]
		first, limit = append(first, t), limit-len(t.Partitions)
	}
	return first
}
