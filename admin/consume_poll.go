package admin

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/admin/internal/fetched"
)

// pollBytes limits what a consumer decompresses between two polls. The batches beyond that are read
// one by one.
const pollBytes = 16 << 20

// member polls a franz-go consumer, with or without a group.
type member struct {
	delivery
	c      *Client
	group  string
	budget *fetched.Budget

	mu sync.Mutex
	// starts has the offset at which the consumer began in each partition. It may be within a batch.
	starts map[topicIndex]int64
}

func (c *Client) newMember(s Selection, group string, handle func([]Record) error, budget *fetched.Budget) *member {
	return &member{delivery: delivery{Selection: s, handle: handle}, c: c, group: group, budget: budget, starts: make(map[topicIndex]int64)}
}

func (m *member) connect(opts ...kgo.Opt) (*kgo.Client, error) {
	if m.c.cfg.ReadLimit > 0 { // the structs of tiny records take 25 times their size
		opts = append(opts, kgo.FetchMaxBytes(1<<20))
	}
	return m.c.newKgo(append(opts, kgo.WithDecompressor(m.budget))...)
}

func (m *member) start(offsets map[string]map[int32]kgo.Offset) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for topic, partitions := range offsets {
		for partition, offset := range partitions {
			m.starts[topicIndex{topic, partition}] = offset.EpochOffset().Offset
		}
	}
}

func (m *member) poll(ctx context.Context, consumer *kgo.Client) error {
	for !m.done() {
		fetches := consumer.PollFetches(ctx)
		m.budget.Renew()
		if err := m.deliver(ctx, fetches.Records()); err != nil || ctx.Err() != nil {
			return err
		}
		resume := make(map[string]map[int32]kgo.EpochOffset)
		for _, failed := range fetches.Errors() {
			large, isLarge := errors.AsType[*kgo.ErrDecompressTooLarge](failed.Err)
			switch {
			case isLarge:
				if err := m.readBatch(ctx, large); m.done() || ctx.Err() != nil {
					return nil
				} else if err != nil {
					return err
				}
				if resume[large.Topic] == nil {
					resume[large.Topic] = make(map[int32]kgo.EpochOffset)
				}
				resume[large.Topic][large.Partition] = kgo.EpochOffset{Epoch: large.Epoch, Offset: large.NextOffset}
			case m.budget.Shared && m.budget.Refused():
				return fmt.Errorf("the records acquired from %s-%d are damaged or decompress to more than %d bytes, and were released; "+
					"read them without the share group, or raise --max-record-size", failed.Topic, failed.Partition, m.budget.Bytes)
			case recoverable(failed.Err):
				m.c.notify(failed.Err)
			default:
				return m.fetchError(m.group, failed)
			}
		}
		if len(resume) > 0 {
			consumer.SetOffsets(resume)
		}
	}
	return nil
}

var errDelivered = errors.New("the limit of records is reached")

// readBatch delivers in pieces a batch at which the consumer has stopped.
func (m *member) readBatch(ctx context.Context, large *kgo.ErrDecompressTooLarge) error {
	m.mu.Lock()
	s := span{topic: large.Topic, partition: large.Partition, at: m.starts[topicIndex{large.Topic, large.Partition}], end: large.NextOffset}
	m.mu.Unlock()
	if s.at >= s.end { // the log was truncated, and the consumer went back
		s.at = large.Offset
	}
	// The offset of a message set from before Kafka 0.11 is that of its last record.
	first := s
	first.at = large.Offset
	r := m.c.newReader(m.Selection)
	response, err := r.next(ctx, first)
	if err != nil {
		return err
	}
	return r.each(ctx, response, &s, func(piece []*kgo.Record) error {
		if err := m.deliver(ctx, piece); err != nil || !m.done() {
			return err
		}
		return errDelivered
	})
}
