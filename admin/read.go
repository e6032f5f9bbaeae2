package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin/internal/fetched"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol/batch"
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
	d := delivery{Selection: s, handle: handle}
	for piece := range batches {
		if err := d.deliver(ctx, piece); err != nil || d.done() {
			return err
		}
	}
	return fetchErr
}

// reader fetches without a kgo consumer, which does not reveal its position. A log can end
// in aborted or compacted records, and the records alone would not show that it was read.
type reader struct {
	c         *Client
	selection Selection
	topic     topicMetadata // empty while the leaders must be looked up
}

func (c *Client) newReader(s Selection) *reader {
	return &reader{c: c, selection: s}
}

func (r *reader) readAll(ctx context.Context, spans []span, batches chan<- []*kgo.Record) error {
	var done, total int64
	for _, s := range spans {
		total += s.end - s.at
	}
	for _, s := range spans {
		subject := topicIndex{s.topic, s.partition}.String()
		r.c.noteProgress(subject, done, total)
		err := r.readSpan(ctx, s, func(piece []*kgo.Record) error {
			if len(piece) > 0 {
				r.c.noteProgress(subject, done+piece[len(piece)-1].Offset+1-s.at, total)
			}
			select {
			case batches <- piece:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		})
		if err != nil {
			return err
		}
		done += s.end - s.at
	}
	return nil
}

// readSpan passes a span's records to handle in pieces, from its position on.
func (r *reader) readSpan(ctx context.Context, s span, handle func([]*kgo.Record) error) error {
	for s.at < s.end {
		response, err := r.next(ctx, s)
		if err == nil {
			err = r.each(ctx, response, &s, handle)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// next fetches at least one batch at the position of the span. It retries across leader changes.
func (r *reader) next(ctx context.Context, s span) (*kmsg.FetchResponseTopicPartition, error) {
	response, err := call(ctx, r.c, func(ctx context.Context) (*kmsg.FetchResponseTopicPartition, error) {
		for {
			response, err := r.fetch(ctx, s)
			code, refused := errors.AsType[*kerr.Error](err)
			if err == nil || isFinal(err) || (refused && !code.Retriable) {
				return response, err
			}
			r.topic = topicMetadata{}
			if !wait.Sleep(ctx, retryPause) {
				return nil, err
			}
		}
	})
	return response, s.readError(err)
}

func (s span) readError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("read %s-%d at offset %d: %w", s.topic, s.partition, s.at, err)
}

// each passes the span's records in a response to handle in pieces, and advances its position.
func (r *reader) each(ctx context.Context, response *kmsg.FetchResponseTopicPartition, s *span, handle func([]*kgo.Record) error) error {
	p := fetched.Partition{
		Topic: s.topic, Response: response, From: s.at, Until: s.end,
		ReadCommitted: r.selection.ReadCommitted, MaxRecordBytes: cmp.Or(r.c.cfg.ReadLimit, math.MaxInt32),
	}
	var refused, err error
	s.at, err = p.Each(ctx, func(piece []*kgo.Record) error {
		refused = handle(piece)
		return refused
	})
	if err == nil && s.at == p.From {
		err = errors.New("the leader returns only earlier records")
	}
	return cmp.Or(refused, s.readError(err))
}

// remoteFetchWaitMs is how long a broker may hold a fetch of records that exist. It has none to return
// until it has downloaded them from remote storage.
const remoteFetchWaitMs = 5000

// fetchBytes keeps a fetch of few offsets small. A broker returns one batch even if that is larger.
func fetchBytes(offsets int64) int32 { return int32(min(offsets, 1<<10)) << 10 }

func (r *reader) fetch(ctx context.Context, s span) (_ *kmsg.FetchResponseTopicPartition, err error) {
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
	resp, err := req.RequestWith(ctx, r.c.neededBroker(r.topic.Partitions[s.partition].Leader))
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
	if _, _, err := batch.NextStored(got.RecordBatches); errors.Is(err, batch.ErrIncomplete) {
		return nil, errors.New("the leader returns no records below the high watermark")
	}
	return got, nil
}
