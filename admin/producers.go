package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

// ProducerState is what a partition's leader knows of an idempotent or transactional producer.
type ProducerState struct {
	Partition       int32 `json:"partition"`
	ID              int64 `json:"producerId"`
	Epoch           int32 `json:"producerEpoch"`
	LastSequence    int32 `json:"lastSequence"`
	LastTimestampMs int64 `json:"lastTimestampMs"`
	// TransactionStart is the first offset of the open transaction, or -1.
	TransactionStart int64 `json:"transactionStart"`
}

// TopicProducers holds a topic's producers, the most recent first.
type TopicProducers struct {
	Producers []ProducerState `json:"producers"`
	// Problems name the partitions and brokers whose producers are missing.
	Problems []string `json:"problems"`
}

// Producers describes the producers of a topic. It needs Read on the topic.
func (c *Client) Producers(ctx context.Context, topic string) (*TopicProducers, error) {
	return call(ctx, c, func(ctx context.Context) (*TopicProducers, error) {
		t, err := c.topic(ctx, topic)
		if err != nil {
			return nil, err
		}
		var missing problems
		asked := kmsg.DescribeProducersRequestTopic{Topic: topic}
		for _, p := range t.Partitions {
			if p.Leader < 0 {
				missing.add(fmt.Sprint("producers of partition ", p.Partition), errNoLeader)
			} else {
				asked.Partitions = append(asked.Partitions, p.Partition)
			}
		}
		all := []ProducerState{}
		for _, p := range c.describeProducers(ctx, asked, &missing) {
			err := refusal(protocol.Error(p.ErrorCode), p.ErrorMessage)
			if protocol.Error(p.ErrorCode) == protocol.ErrTopicAuthorizationFailed {
				return nil, about("topic", topic, err)
			}
			missing.add(fmt.Sprint("producers of partition ", p.Partition), err)
			for _, a := range p.ActiveProducers {
				all = append(all, ProducerState{p.Partition, a.ProducerID, a.ProducerEpoch, a.LastSequence, a.LastTimestamp, a.CurrentTxnStartOffset})
			}
		}
		slices.SortFunc(all, func(a, b ProducerState) int {
			return cmp.Or(cmp.Compare(b.LastTimestampMs, a.LastTimestampMs), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.ID, b.ID))
		})
		return &TopicProducers{all, missing.list()}, nil
	})
}

func (c *Client) describeProducers(ctx context.Context, asked kmsg.DescribeProducersRequestTopic, missing *problems) (all []kmsg.DescribeProducersResponseTopicPartition) {
	if len(asked.Partitions) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	for _, shard := range c.kgo.RequestSharded(ctx, &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{asked}}) {
		if shard.Err != nil {
			what := "producers"
			if shard.Meta.NodeID >= 0 { // otherwise franz-go has not found the leader
				what = fmt.Sprint("producers on broker ", shard.Meta.NodeID)
			}
			missing.add(what, c.explainTimeout(shard.Err))
			continue
		}
		for _, t := range shard.Resp.(*kmsg.DescribeProducersResponse).Topics {
			all = append(all, t.Partitions...)
		}
	}
	return all
}
