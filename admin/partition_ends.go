package admin

import (
	"context"

	"github.com/klamm/klamm/protocol"
)

// PartitionEnd is a partition's high watermark and its brokers. Unknown numbers are -1.
type PartitionEnd struct {
	protocol.TopicPartition
	TopicID       protocol.UUID
	Leader        int32
	Replicas, ISR []int32
	HighWatermark int64
}

// PartitionEnds lists all partitions that the principal may describe, by topic and number.
func (c *Client) PartitionEnds(ctx context.Context) ([]PartitionEnd, error) {
	return call(ctx, c, func(ctx context.Context) (all []PartitionEnd, _ error) {
		resp, err := c.metadata(ctx)
		if err != nil {
			return nil, err
		}
		ends := c.listOffsets(ctx, latestTimestamp, false, resp.Topics...)
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				tp := protocol.TopicPartition{Topic: text(t.Topic), Partition: p.Partition}
				all = append(all, PartitionEnd{tp, t.TopicID, p.Leader, p.Replicas, p.ISR, ends[topicIndex{tp.Topic, tp.Partition}].offset})
			}
		}
		return all, nil
	})
}
