package admin

import (
	"cmp"
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

// This file has the requests for the offsets of share groups. It does not use kadm, which drops the broker's messages.

func fetchShareOffsets(ctx context.Context, from kmsg.Requestor, g *groupState) error {
	req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	req.Groups = []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: g.ID}} // null topics mean all
	resp, err := req.RequestWith(ctx, from)
	if err != nil {
		return fmt.Errorf("DescribeShareGroupOffsets to broker %d: %w", g.Coordinator, err)
	}
	for _, group := range resp.Groups {
		err = cmp.Or(err, refusal(protocol.Error(group.ErrorCode), group.ErrorMessage))
		for _, t := range group.Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode != 0 {
					err = cmp.Or(err, refusal(protocol.Error(p.ErrorCode), p.ErrorMessage))
					continue
				}
				own := g.partition(t.Topic, p.Partition)
				own.Offset, own.Lag = p.StartOffset, p.Lag
			}
		}
	}
	return err
}

func alterShareOffsets(ctx context.Context, from kmsg.Requestor, group string, offsets kadm.Offsets) error {
	req := kmsg.NewPtrAlterShareGroupOffsetsRequest()
	req.GroupID = group
	for topic, partitions := range offsets {
		t := kmsg.AlterShareGroupOffsetsRequestTopic{Topic: topic}
		for partition, offset := range partitions {
			t.Partitions = append(t.Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: partition, StartOffset: offset.At})
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := req.RequestWith(ctx, from)
	if err != nil {
		return err
	}
	err = refusal(protocol.Error(resp.ErrorCode), resp.ErrorMessage)
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			err = cmp.Or(err, refusal(protocol.Error(p.ErrorCode), p.ErrorMessage))
		}
	}
	return err
}

func deleteShareOffsets(ctx context.Context, from kmsg.Requestor, group string, topics []string) error {
	req := kmsg.NewPtrDeleteShareGroupOffsetsRequest()
	req.GroupID = group
	for _, topic := range topics {
		req.Topics = append(req.Topics, kmsg.DeleteShareGroupOffsetsRequestTopic{Topic: topic})
	}
	resp, err := req.RequestWith(ctx, from)
	if err != nil {
		return err
	}
	err = refusal(protocol.Error(resp.ErrorCode), resp.ErrorMessage)
	for _, t := range resp.Topics {
		err = cmp.Or(err, about("topic", t.Topic, refusal(protocol.Error(t.ErrorCode), t.ErrorMessage)))
	}
	return err
}
