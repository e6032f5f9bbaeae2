package admin

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/admin/internal/fetched"
)

// Consume passes records to handle as they arrive, until the limit is reached or ctx ends.
//
// With a group, it shares the partitions with the other members, and commits what handle has
// accepted or the filters have dropped. The position then applies only where the group has no offset.
// It fails if the group has no coordinator within the timeout, and before a record that it would truncate.
func (c *Client) Consume(ctx context.Context, s Selection, group string, handle func([]Record) error) (err error) {
	if err := s.checkUnbounded(group != ""); err != nil {
		return err
	}
	spans, err := c.spans(ctx, s)
	if err != nil {
		return err
	}
	offsets := make(map[string]map[int32]kgo.Offset)
	m := c.newMember(s, group, handle, &fetched.Budget{Bytes: wholeBatchBytes})
	m.backlog = new(backlog)
	for _, span := range spans {
		if offsets[span.topic] == nil {
			offsets[span.topic] = make(map[int32]kgo.Offset)
		}
		offsets[span.topic][span.partition] = kgo.NewOffset().At(span.at)
		if group == "" { // a member knows neither its partitions nor its offsets yet
			m.backlog.advance(topicIndex{span.topic, span.partition}, 0, span.end-span.at)
		}
	}
	m.start(offsets)
	opts := []kgo.Opt{kgo.ConsumePartitions(offsets)}
	if group != "" {
		if err := c.awaitCoordinator(ctx, group); err != nil || ctx.Err() != nil {
			return err
		}
		opts = m.groupOptions(offsets)
	}
	// A group commits transaction markers too, or it would lag by them and by aborted records.
	consumer, err := m.connect(append(opts, kgo.FetchIsolationLevel(s.isolation()), kgo.KeepControlRecords())...)
	if err != nil {
		return err
	}
	defer consumer.Close()
	m.acknowledge = func(done []*kgo.Record) { consumer.MarkCommitRecords(done...) }
	err = m.poll(ctx, consumer)
	if group == "" {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.cfg.Timeout)
	defer cancel()
	return errors.Join(err, about("commit the offsets of group", group, consumer.CommitMarkedOffsets(ctx)))
}

func (s Selection) checkUnbounded(inGroup bool) error {
	for _, partitions := range s.topics() {
		if inGroup && len(partitions) > 0 {
			return errors.New("a group assigns the partitions; choose either a group or partitions")
		}
	}
	if s.Until != nil {
		return errors.New("a consumer has no end position; use Read")
	}
	return nil
}

// groupOptions returns the options of a member that starts at first where the group has no offset.
func (m *member) groupOptions(first map[string]map[int32]kgo.Offset) []kgo.Opt {
	// The group's other members may be of any library, and must share an assignor with this one.
	anyAssignor := kgo.Balancers(kgo.CooperativeStickyBalancer(), kgo.RangeBalancer(), kgo.RoundRobinBalancer(), kgo.StickyBalancer())
	start := func(_ context.Context, assigned map[string]map[int32]kgo.Offset) (map[string]map[int32]kgo.Offset, error) {
		for topic, partitions := range assigned {
			for partition, committed := range partitions {
				if offset, ok := first[topic][partition]; ok && committed.EpochOffset().Offset < 0 {
					partitions[partition] = offset
				}
			}
		}
		m.start(assigned)
		return assigned, nil
	}
	return []kgo.Opt{kgo.ConsumerGroup(m.group), kgo.ConsumeTopics(slices.Collect(maps.Keys(first))...), kgo.AutoCommitMarks(), anyAssignor, kgo.AdjustFetchOffsetsFn(start)}
}

// maxShareRecords is how many records a member of a share group acquires at once, as in Kafka.
const maxShareRecords = 500

// ConsumeShared is Consume for a member of a share group. It accepts the records that handle has
// accepted, and releases the others. The group's configs decide the start and the isolation level.
func (c *Client) ConsumeShared(ctx context.Context, s Selection, group string, handle func([]Record) error) error {
	if err := s.checkUnbounded(true); err != nil {
		return err
	}
	if len(s.Filters) > 0 || s.ReadCommitted || s.From != (Position{}) {
		return errors.New("a share group takes no filter, start position or isolation level")
	}
	topics := slices.Collect(maps.Keys(s.topics()))
	for _, name := range topics {
		if _, err := call(ctx, c, func(ctx context.Context) (topicMetadata, error) { return c.topic(ctx, name) }); err != nil {
			return err
		}
	}
	if err := c.awaitCoordinator(ctx, group); err != nil || ctx.Err() != nil {
		return err
	}
	var refused atomic.Pointer[error]
	m := c.newMember(s, group, handle, &fetched.Budget{Bytes: wholeBatchBytes, StubBytes: 2 * cmp.Or(c.cfg.ReadLimit, math.MaxInt32/2)})
	consumer, err := m.connect(kgo.ShareGroup(group), kgo.ConsumeTopics(topics...),
		kgo.ShareMaxRecords(int32(min(s.remaining(0), maxShareRecords))), kgo.ShareMaxRecordsStrict(),
		kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
			if err := results.Error(); err != nil {
				refused.Store(&err)
			}
		}))
	if err != nil {
		return err
	}
	defer consumer.Close() // which releases what has not been acknowledged
	polling, stop := context.WithCancel(ctx)
	noState := make(chan error, 1)
	go func() {
		err := c.awaitShareState(polling, group)
		if err != nil {
			stop()
		}
		noState <- err
	}()
	m.acknowledge = func(done []*kgo.Record) {
		for _, r := range done {
			r.Ack(kgo.AckAccept)
		}
	}
	err = m.poll(polling, consumer)
	stop()
	err = errors.Join(err, <-noState)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.cfg.Timeout)
	defer cancel()
	ackErr := consumer.FlushAcks(ctx)
	if last := refused.Load(); last != nil {
		ackErr = *last
	}
	return errors.Join(err, about("some records will be delivered again to share group", group, ackErr))
}

// fetchError names the group or the topic that an error is about.
func (s Selection) fetchError(group string, failed kgo.FetchError) error {
	if errors.Is(failed.Err, kerr.GroupAuthorizationFailed) {
		return about("group", group, failed.Err)
	}
	return about("topic", cmp.Or(failed.Topic, slices.Min(slices.Collect(maps.Keys(s.topics())))), failed.Err)
}

// recoverable reports whether an error only interrupted the membership of a group, which
// franz-go then joins again.
func recoverable(err error) bool {
	if _, ok := errors.AsType[*kgo.ErrGroupSession](err); !ok {
		return false
	}
	code, refused := errors.AsType[*kerr.Error](err)
	return !refused || code.Retriable || code == kerr.UnknownMemberID || code == kerr.IllegalGeneration
}
