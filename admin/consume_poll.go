package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/admin/internal/fetched"
)

// wholeBatchBytes limits a batch that a consumer decompresses at once. A larger one is read in pieces.
const wholeBatchBytes = 16 << 20

// member polls a franz-go consumer, with or without a group.
type member struct {
	delivery
	c      *Client
	group  string
	budget *fetched.Budget
	// backlog is nil in a share group, where other members read the same partitions.
	backlog *backlog

	mu sync.Mutex
	// next has the first offset of each partition that has not been delivered. It may be within a batch.
	next map[topicIndex]int64
}

func (c *Client) newMember(s Selection, group string, handle func([]Record) error, budget *fetched.Budget) *member {
	return &member{delivery: delivery{Selection: s, handle: handle}, c: c, group: group, budget: budget, next: make(map[topicIndex]int64)}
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
			m.next[topicIndex{topic, partition}] = offset.EpochOffset().Offset
		}
	}
}

func (m *member) poll(ctx context.Context, consumer *kgo.Client) error {
	for !m.done() {
		fetches := consumer.PollFetches(ctx)
		m.budget.Renew()
		var partitions []kgo.FetchTopicPartition
		fetches.EachPartition(func(p kgo.FetchTopicPartition) { partitions = append(partitions, p) })
		m.noteProgress(partitions)
		for _, p := range partitions {
			if err := m.deliverPolled(ctx, p); err != nil {
				return unlessEnded(ctx, err)
			}
		}
		for _, p := range partitions {
			if p.Err == nil || ctx.Err() != nil {
				continue
			}
			if err := m.handleError(ctx, consumer, p); err != nil {
				return unlessEnded(ctx, err)
			}
		}
		if ctx.Err() != nil {
			break
		}
	}
	return nil
}

// noteProgress names no subject if the poll has reached the ends of its partitions, because the next one may wait.
func (m *member) noteProgress(polled []kgo.FetchTopicPartition) {
	if m.backlog == nil {
		return
	}
	subject := ""
	for _, p := range polled {
		if len(p.Records) == 0 {
			continue
		}
		partition, next, end := topicIndex{p.Topic, p.Partition}, p.Records[len(p.Records)-1].Offset+1, p.HighWatermark
		if m.ReadCommitted {
			end = p.LastStableOffset
		}
		m.backlog.advance(partition, next-p.Records[0].Offset, max(0, end-next))
		if next < end {
			subject = partition.String()
		}
	}
	m.c.noteProgress(subject, m.backlog.done, m.backlog.total)
}

var errDelivered = errors.New("the limit of records is reached")

// unlessEnded drops an error that only says that the consumer has come to its end.
func unlessEnded(ctx context.Context, err error) error {
	if errors.Is(err, errDelivered) || (ctx.Err() != nil && errors.Is(err, ctx.Err())) {
		return nil
	}
	return err
}

func (m *member) deliverPolled(ctx context.Context, p kgo.FetchTopicPartition) error {
	if len(p.Records) == 0 {
		return nil
	}
	m.setNext(topicIndex{p.Topic, p.Partition}, p.Records[len(p.Records)-1].Offset+1)
	for records := p.Records; len(records) > 0; {
		isStub := m.budget.IsStub(records[0])
		count := slices.IndexFunc(records, func(r *kgo.Record) bool { return m.budget.IsStub(r) != isStub })
		if count < 0 {
			count = len(records)
		}
		deliver := m.deliver
		if isStub {
			deliver = m.deliverStubs
		}
		if err := deliver(ctx, records[:count]); err != nil {
			return err
		}
		records = records[count:]
	}
	return nil
}

func (m *member) setNext(partition topicIndex, offset int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.next[partition] = offset
}

func (m *member) handleError(ctx context.Context, consumer *kgo.Client, p kgo.FetchTopicPartition) error {
	// franz-go has no type for this error, with which it releases a batch that the budget left empty.
	emptied := strings.HasSuffix(p.Err.Error(), "with no record bytes")
	switch {
	case errors.Is(p.Err, fetched.ErrSpent):
	case errors.Is(p.Err, fetched.ErrUnfit):
		return m.readPast(ctx, consumer, p)
	case emptied && m.budget.Refused():
		return fmt.Errorf("a batch of %s-%d is damaged or needs more than %d bytes, and its records were released, which counts as one of their delivery attempts; "+
			"before the attempts run out, read them without the share group, or raise --max-record-size", p.Topic, p.Partition, m.budget.StubBytes)
	case emptied && m.budget.Released():
	case recoverable(p.Err):
		m.c.notify(p.Err)
	default:
		return m.fetchError(m.group, kgo.FetchError{Topic: p.Topic, Partition: p.Partition, Err: p.Err})
	}
	return nil
}

// readPast delivers in pieces the records that the consumer cannot get past, and moves it behind them.
func (m *member) readPast(ctx context.Context, consumer *kgo.Client, p kgo.FetchTopicPartition) error {
	if m.done() {
		return errDelivered
	}
	partition := topicIndex{p.Topic, p.Partition}
	m.mu.Lock()
	s := span{topic: p.Topic, partition: p.Partition, at: m.next[partition], end: p.HighWatermark}
	m.mu.Unlock()
	if s.at < p.LogStartOffset || s.at > p.HighWatermark { // the consumer has reset its offset
		s.at = max(p.LogStartOffset, 0)
	}
	if m.ReadCommitted {
		s.end = p.LastStableOffset
	}
	moveTo := func(offset int64) {
		m.setNext(partition, offset)
		consumer.SetOffsets(map[string]map[int32]kgo.EpochOffset{p.Topic: {p.Partition: {Epoch: -1, Offset: offset}}})
	}
	if s.at < s.end {
		// franz-go ignores the marks for a partition that has neither an offset nor a polled record.
		moveTo(s.at)
		err := m.readOnce(ctx, m.c.newReader(m.Selection), &s, func(piece []*kgo.Record) error { return m.deliver(ctx, piece) })
		if err != nil {
			return err
		}
	}
	moveTo(s.at)
	return nil
}

// deliverStubs reads the content of acquired records. One that compaction has removed meanwhile is
// accepted by the next poll.
func (m *member) deliverStubs(ctx context.Context, stubs []*kgo.Record) error {
	s := span{topic: stubs[0].Topic, partition: stubs[0].Partition, end: stubs[len(stubs)-1].Offset + 1}
	skipTo := func(offset int64) {
		for len(stubs) > 0 && stubs[0].Offset < offset {
			stubs = stubs[1:]
		}
	}
	fill := func(piece []*kgo.Record) error {
		var filled []*kgo.Record
		for _, r := range piece {
			skipTo(r.Offset)
			if len(stubs) > 0 && stubs[0].Offset == r.Offset {
				stubs[0].Key, stubs[0].Value, stubs[0].Headers = r.Key, r.Value, r.Headers
				filled = append(filled, stubs[0])
			}
		}
		err := m.deliver(ctx, filled)
		for _, r := range filled { // the consumer holds them until its next poll
			r.Key, r.Value, r.Headers = nil, nil, nil
		}
		return err
	}
	for r := m.c.newReader(m.Selection); len(stubs) > 0 && !m.done(); skipTo(s.at) {
		s.at = stubs[0].Offset
		if err := m.readOnce(ctx, r, &s, fill); err != nil {
			return err
		}
	}
	return nil
}

// readOnce passes on the records of one fetch. A group stops before a truncated record, because it would
// never get the rest of one that it has committed.
func (m *member) readOnce(ctx context.Context, r *reader, s *span, deliver func([]*kgo.Record) error) error {
	response, err := r.next(ctx, *s)
	if err != nil {
		return err
	}
	return r.each(ctx, response, s, func(piece []*kgo.Record) error {
		whole := slices.IndexFunc(piece, func(r *kgo.Record) bool { return fetched.Truncation(r) != "" })
		if whole < 0 || m.group == "" {
			whole = len(piece)
		}
		switch err := deliver(piece[:whole]); {
		case err != nil:
			return err
		case m.done():
			return errDelivered
		case whole < len(piece):
			return m.tooLarge(piece[whole])
		}
		return nil
	})
}

func (m *member) tooLarge(r *kgo.Record) error {
	left := "is not committed"
	if m.budget.StubBytes > 0 {
		left = "was released, which counts as one of its delivery attempts"
	}
	return fmt.Errorf("offset %d of %s-%d needs more than the limit of %d bytes, and %s; raise --max-record-size, "+
		"or skip it with klamm group reset-offsets %s --topic %s/%d --to %d", r.Offset, r.Topic, r.Partition, m.c.cfg.ReadLimit, left, m.group, r.Topic, r.Partition, r.Offset+1)
}
