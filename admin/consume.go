package admin

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Consume passes records to handle as they arrive, until the limit is reached or ctx ends.
//
// With a group, it shares the topic's partitions with the other members, and commits what
// handle has accepted. The position then applies only where the group has no offset.
func (c *Client) Consume(ctx context.Context, s Selection, group string, handle func([]Record) error) (err error) {
	if group != "" && len(s.Partitions) > 0 {
		return errors.New("a group assigns the partitions; choose either a group or partitions")
	}
	spans, err := c.spans(ctx, s)
	if err != nil {
		return err
	}
	offsets := make(map[int32]kgo.Offset)
	for _, span := range spans {
		offsets[span.partition] = kgo.NewOffset().At(span.at)
	}
	opts := []kgo.Opt{kgo.FetchIsolationLevel(s.isolation())}
	if group == "" {
		opts = append(opts, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{s.Topic: offsets}))
	} else {
		// The group's other members may be of any library, and must share an assignor with this one.
		anyAssignor := kgo.Balancers(kgo.CooperativeStickyBalancer(), kgo.RangeBalancer(), kgo.RoundRobinBalancer(), kgo.StickyBalancer())
		opts = append(opts, kgo.ConsumerGroup(group), kgo.ConsumeTopics(s.Topic), kgo.AutoCommitMarks(), anyAssignor, kgo.AdjustFetchOffsetsFn(
			func(_ context.Context, assigned map[string]map[int32]kgo.Offset) (map[string]map[int32]kgo.Offset, error) {
				for partition, committed := range assigned[s.Topic] {
					if first, ok := offsets[partition]; ok && committed.EpochOffset().Offset < 0 {
						assigned[s.Topic][partition] = first
					}
				}
				return assigned, nil
			}))
	}
	consumer, err := c.newKgo(opts...)
	if err != nil {
		return err
	}
	defer consumer.Close()
	err = c.poll(ctx, consumer, s, handle)
	if group == "" {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.cfg.Timeout)
	defer cancel()
	return errors.Join(err, about("commit the offsets of group", group, consumer.CommitMarkedOffsets(ctx)))
}

func (c *Client) poll(ctx context.Context, consumer *kgo.Client, s Selection, handle func([]Record) error) error {
	for count := 0; s.remaining(count) > 0; {
		fetches := consumer.PollRecords(ctx, s.remaining(count))
		if records := fetches.Records(); len(records) > 0 {
			if err := handle(convertRecords(records)); err != nil {
				return err
			}
			consumer.MarkCommitRecords(records...)
			count += len(records)
		}
		if ctx.Err() != nil {
			return nil
		}
		for _, failed := range fetches.Errors() {
			if !recoverable(failed.Err) {
				return about("topic", s.Topic, failed.Err)
			}
			c.notify(failed.Err)
		}
	}
	return nil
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
