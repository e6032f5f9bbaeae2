package transactions

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin/internal/ask"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/protocol"
)

// openTxn is a transaction that a partition has open.
type openTxn struct {
	producerID       int64
	producerEpoch    int16
	coordinatorEpoch int32 // of the producer's last marker, or −1
	startOffset      int64
	lastTimestampMs  int64
}

// partitionState is what a leader reports about a partition.
type partitionState struct {
	open          []openTxn
	highWatermark int64 // −1 if it was not asked for
	err           error
}

// partitionStates has an entry for each partition that was asked and still exists.
type partitionStates map[protocol.TopicPartition]*partitionState

// find returns a producer's open transaction in a partition.
func (s partitionStates) find(tp protocol.TopicPartition, producerID int64) (openTxn, bool) {
	if state := s[tp]; state != nil {
		for _, o := range state.open {
			if o.producerID == producerID {
				return o, true
			}
		}
	}
	return openTxn{}, false
}

// part describes what a producer's open transaction holds back in a partition.
func (s partitionStates) part(tp protocol.TopicPartition, producerID int64) Partition {
	p := Partition{Topic: tp.Topic, Partition: tp.Partition, StartOffset: -1, HeldRecords: -1}
	if o, ok := s.find(tp, producerID); ok {
		p.StartOffset, p.HeldRecords = o.startOffset, max(0, s[tp].highWatermark-o.startOffset)
	} else if s[tp] != nil && s[tp].err == nil {
		p.HeldRecords = 0
	}
	return p
}

// problems returns one error for each reason why partitions could not be asked.
func (s partitionStates) problems() []error {
	failed := make(map[string][]protocol.TopicPartition)
	for _, tp := range slices.SortedFunc(maps.Keys(s), protocol.TopicPartition.Compare) {
		if err := s[tp].err; err != nil {
			failed[err.Error()] = append(failed[err.Error()], tp)
		}
	}
	var errs []error
	for _, reason := range slices.Sorted(maps.Keys(failed)) {
		errs = append(errs, fmt.Errorf("cannot read the producers of %s: %w", names(failed[reason]), s[failed[reason][0]].err))
	}
	return errs
}

// names lists the first few partitions.
func names(partitions []protocol.TopicPartition) string {
	const shown = 5
	var all []string
	for _, tp := range partitions {
		all = append(all, tp.String())
	}
	return grammar.FirstNames(all, shown)
}

// leaderQuery asks a leader about sorted partitions, and records the results in states.
type leaderQuery func(ctx context.Context, b *broker, partitions []protocol.TopicPartition, states partitionStates) error

// askLeaders runs the queries, in order, at the leaders of the partitions.
func (c *Cluster) askLeaders(ctx context.Context, partitions []protocol.TopicPartition, queries ...leaderQuery) partitionStates {
	states, led := make(partitionStates), make(map[protocol.NodeID][]protocol.TopicPartition)
	for _, tp := range slices.Compact(slices.SortedFunc(slices.Values(partitions), protocol.TopicPartition.Compare)) {
		leader, exists := c.leaders[tp]
		if !exists {
			continue
		}
		states[tp] = &partitionState{highWatermark: -1}
		if c.brokers[leader] == nil {
			states[tp].err = protocol.ErrLeaderNotAvailable
		}
		led[leader] = append(led[leader], tp)
	}
	// The states hold the errors.
	_, _ = ask.Each(c.liveBrokers(), func(b *broker) (_ struct{}, err error) {
		for chunk := range slices.Chunk(led[b.id], maxPerRequest) {
			for i := 0; i < len(queries) && err == nil; i++ {
				err = queries[i](ctx, b, chunk, states)
			}
			for _, tp := range chunk {
				states.fail(tp, err)
			}
		}
		return struct{}{}, err
	})
	return states
}

// fail records err, if it is not nil, in place of what is known about a partition.
func (s partitionStates) fail(tp protocol.TopicPartition, err error) {
	if err != nil {
		*s[tp] = partitionState{highWatermark: -1, err: err}
	}
}

// inspect returns the open transactions and high watermarks of partitions. It reads the
// high watermarks first, so the marker of each open transaction will be at or after them.
func (c *Cluster) inspect(ctx context.Context, partitions []protocol.TopicPartition) partitionStates {
	return c.askLeaders(ctx, partitions, listHighWatermarks, describeProducers)
}

func describeProducers(ctx context.Context, b *broker, partitions []protocol.TopicPartition, states partitionStates) error {
	req := kmsg.NewPtrDescribeProducersRequest()
	for topic, indexes := range protocol.ByTopic(partitions) {
		req.Topics = append(req.Topics, kmsg.DescribeProducersRequestTopic{Topic: topic, Partitions: indexes})
	}
	resp, err := send[*kmsg.DescribeProducersResponse](ctx, b, req)
	if err != nil {
		return err
	}
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			tp := protocol.TopicPartition{Topic: topic.Topic, Partition: p.Partition}
			if states[tp] == nil || states[tp].err != nil {
				continue
			}
			states.fail(tp, errorOf(p.ErrorCode))
			for _, producer := range p.ActiveProducers {
				if producer.CurrentTxnStartOffset >= 0 {
					states[tp].open = append(states[tp].open, openTxn{
						producerID: producer.ProducerID, producerEpoch: int16(producer.ProducerEpoch), coordinatorEpoch: producer.CoordinatorEpoch,
						startOffset: producer.CurrentTxnStartOffset, lastTimestampMs: producer.LastTimestamp,
					})
				}
			}
		}
	}
	return nil
}

func listHighWatermarks(ctx context.Context, b *broker, partitions []protocol.TopicPartition, states partitionStates) error {
	const latest = -1
	req := kmsg.NewPtrListOffsetsRequest()
	for topic, indexes := range protocol.ByTopic(partitions) {
		t := kmsg.ListOffsetsRequestTopic{Topic: topic}
		for _, index := range indexes {
			t.Partitions = append(t.Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: index, CurrentLeaderEpoch: -1, Timestamp: latest})
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := send[*kmsg.ListOffsetsResponse](ctx, b, req)
	if err != nil {
		return err
	}
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			if tp := (protocol.TopicPartition{Topic: topic.Topic, Partition: p.Partition}); states[tp] != nil {
				states[tp].highWatermark = p.Offset
				states.fail(tp, errorOf(p.ErrorCode))
			}
		}
	}
	return nil
}
