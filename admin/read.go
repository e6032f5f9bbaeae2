package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/wait"
)

// Read passes the records that exist now to handle, one partition after the other. It stops
// at the first error of handle, and returns it.
func (c *Client) Read(ctx context.Context, s Selection, handle func([]Record) error) error {
	spans, err := c.spans(ctx, s)
	if err != nil {
		return err
	}
	// The next fetch runs while handle has the records of the last.
	fetching, stop := context.WithCancel(ctx)
	batches := make(chan []*kgo.Record)
	var fetchErr error
	go func() {
		defer close(batches)
		fetchErr = c.newReader(s).readAll(fetching, spans, batches)
	}()
	defer func() {
		stop()
		for range batches {
		}
	}()
	count := 0
	for fetched := range batches {
		picked, _, err := s.pick(ctx, fetched, s.remaining(count))
		if err == nil && len(picked) > 0 {
			err = handle(picked)
		}
		if count += len(picked); err != nil || s.remaining(count) == 0 {
			return err
		}
	}
	return fetchErr
}

// reader fetches without a kgo consumer, which does not reveal its position. A log can end
// in aborted or compacted records, and the records alone would not show that it was read.
type reader struct {
	c            *Client
	selection    Selection
	decompressor kgo.Decompressor
	topic        topicMetadata // empty while the leaders must be looked up
}

func (c *Client) newReader(s Selection) *reader {
	return &reader{c: c, selection: s, decompressor: kgo.DefaultDecompressor()}
}

func (r *reader) readAll(ctx context.Context, spans []span, batches chan<- []*kgo.Record) error {
	for _, s := range spans {
		for s.at < s.end {
			fetched, err := r.next(ctx, &s)
			if err != nil {
				return err
			}
			select {
			case batches <- fetched:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	}
	return nil
}

// next fetches records of the span from its position, and advances that. It retries across
// leader changes.
func (r *reader) next(ctx context.Context, s *span) ([]*kgo.Record, error) {
	records, err := call(ctx, r.c, func(ctx context.Context) ([]*kgo.Record, error) {
		for {
			records, err := r.fetch(ctx, s)
			code, refused := errors.AsType[*kerr.Error](err)
			if err == nil || isFinal(err) || refused && !code.Retriable {
				return records, err
			}
			if r.topic = (topicMetadata{}); !wait.Sleep(ctx, retryPause) {
				return nil, err
			}
		}
	})
	if err != nil {
		return nil, fmt.Errorf("read %s-%d at offset %d: %w", s.topic, s.partition, s.at, err)
	}
	return slices.DeleteFunc(records, func(r *kgo.Record) bool { return r.Offset >= s.end }), nil
}

// remoteFetchWaitMs is how long a broker may hold a fetch of records that exist. It has none to return
// until it has downloaded them from remote storage.
const remoteFetchWaitMs = 5000

// fetchBytes keeps a fetch of few offsets small. A broker returns one batch even if that is larger.
func fetchBytes(offsets int64) int32 { return int32(min(offsets, 1<<10)) << 10 }

func (r *reader) fetch(ctx context.Context, s *span) (_ []*kgo.Record, err error) {
	if r.topic.Topic == nil || *r.topic.Topic != s.topic {
		if r.topic, err = r.c.topic(ctx, s.topic); err != nil {
			return nil, finalError{err}
		}
	}
	if int(s.partition) >= len(r.topic.Partitions) || r.topic.Partitions[s.partition].Leader < 0 {
		return nil, errNoLeader
	}
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = s.partition, s.at, fetchBytes(s.end-s.at)
	req := kmsg.NewPtrFetchRequest()
	req.MinBytes, req.MaxWaitMillis = 1, remoteFetchWaitMs
	req.IsolationLevel = int8(boolInt(r.selection.ReadCommitted))
	req.Topics = []kmsg.FetchRequestTopic{{Topic: s.topic, TopicID: r.topic.TopicID, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	resp, err := req.RequestWith(ctx, r.c.kgo.Broker(int(r.topic.Partitions[s.partition].Leader)))
	if err != nil {
		return nil, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, cmp.Or(kerr.ErrorForCode(resp.ErrorCode), errors.New("the Fetch response does not have exactly one partition"))
	}
	got := &resp.Topics[0].Partitions[0]
	if err := kerr.ErrorForCode(got.ErrorCode); err != nil {
		return nil, err
	}
	opts := kgo.ProcessFetchPartitionOpts{Topic: s.topic, Partition: s.partition, Offset: s.at, IsolationLevel: r.selection.isolation()}
	fetched, next := kgo.ProcessFetchPartition(opts, got, r.decompressor, nil)
	switch {
	case next > s.at: // an unreadable batch after these records fails the next fetch
		s.at = next
		return fetched.Records, nil
	case fetched.Err != nil:
		return nil, finalError{fetched.Err}
	}
	return nil, errors.New("the leader returns no records below the high watermark")
}
