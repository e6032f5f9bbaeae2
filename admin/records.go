package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/wait"
)

// Bytes is a key or a value. Its JSON is null, a string if it is valid UTF-8, or else
// {"base64": "..."}.
type Bytes []byte

// MarshalJSON implements json.Marshaler.
func (b Bytes) MarshalJSON() ([]byte, error) {
	switch {
	case b == nil:
		return []byte("null"), nil
	case utf8.Valid(b):
		return json.Marshal(string(b))
	}
	return json.Marshal(map[string][]byte{"base64": b})
}

// Header is a header of a record.
type Header struct {
	Key   string `json:"key"`
	Value Bytes  `json:"value"`
}

// Record is a record of a topic.
type Record struct {
	Topic     string    `json:"topic"`
	Partition int32     `json:"partition"`
	Offset    int64     `json:"offset"`
	Timestamp time.Time `json:"timestamp"`
	Key       Bytes     `json:"key"`
	Value     Bytes     `json:"value"`
	Headers   []Header  `json:"headers"`
}

// latestJSONTime is the last time that JSON can hold. Clients can choose any timestamp.
var latestJSONTime = time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)

func convertRecords(fetched []*kgo.Record) []Record {
	records := make([]Record, len(fetched))
	for i, r := range fetched {
		at := time.UnixMilli(max(-1, min(r.Timestamp.UnixMilli(), latestJSONTime.UnixMilli())))
		records[i] = Record{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Timestamp: at.UTC(), Key: r.Key, Value: r.Value, Headers: []Header{}}
		for _, h := range r.Headers {
			records[i].Headers = append(records[i].Headers, Header{h.Key, h.Value})
		}
	}
	return records
}

// Selection says which records of a topic to read.
type Selection struct {
	Topic         string
	Partitions    []int32 // all if empty
	From          Position
	Limit         int // of records; none if 0
	ReadCommitted bool
}

// remaining returns how many more records may be read after count of them.
func (s Selection) remaining(count int) int { return cmp.Or(s.Limit, math.MaxInt) - count }

func (s Selection) isolation() kgo.IsolationLevel {
	if s.ReadCommitted {
		return kgo.ReadCommitted()
	}
	return kgo.ReadUncommitted()
}

func (c *Client) spans(ctx context.Context, s Selection) ([]span, error) {
	return call(ctx, c, func(ctx context.Context) ([]span, error) {
		t, err := c.topic(ctx, s.Topic)
		if err == nil {
			t, err = selectPartitions(t, s.Partitions)
		}
		if err != nil {
			return nil, err
		}
		return c.resolve(ctx, t, s.From, s.ReadCommitted)
	})
}

// Read passes the records that exist now to handle, one partition after the other. It stops
// at the first error of handle, and returns it.
func (c *Client) Read(ctx context.Context, s Selection, handle func([]Record) error) error {
	spans, err := c.spans(ctx, s)
	if err != nil {
		return err
	}
	r, count := &reader{c: c, selection: s, decompressor: kgo.DefaultDecompressor()}, 0
	for _, span := range spans {
		for span.at < span.end && s.remaining(count) > 0 {
			fetched, err := call(ctx, c, func(ctx context.Context) ([]*kgo.Record, error) { return r.next(ctx, &span) })
			if err != nil {
				return fmt.Errorf("read %s-%d at offset %d: %w", s.Topic, span.partition, span.at, err)
			}
			fetched = slices.DeleteFunc(fetched, func(r *kgo.Record) bool { return r.Offset >= span.end })
			fetched = fetched[:min(len(fetched), s.remaining(count))]
			count += len(fetched)
			if err := handle(convertRecords(fetched)); err != nil {
				return err
			}
		}
	}
	return nil
}

// reader fetches without a kgo consumer, which does not reveal its position. A log can end
// in aborted or compacted records, and the records alone would not show that it was read.
type reader struct {
	c            *Client
	selection    Selection
	decompressor kgo.Decompressor
	topic        topicMetadata // empty while the leaders must be looked up
}

// next fetches from the span's position, and advances it. It retries across leader changes.
func (r *reader) next(ctx context.Context, s *span) ([]*kgo.Record, error) {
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
}

func (r *reader) fetch(ctx context.Context, s *span) (_ []*kgo.Record, err error) {
	if r.topic.Topic == nil {
		if r.topic, err = r.c.topic(ctx, r.selection.Topic); err != nil {
			return nil, finalError{err}
		}
	}
	if int(s.partition) >= len(r.topic.Partitions) || r.topic.Partitions[s.partition].Leader < 0 {
		return nil, errNoLeader
	}
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = s.partition, s.at, rangeBytes
	req := kmsg.NewPtrFetchRequest()
	req.IsolationLevel = int8(boolInt(r.selection.ReadCommitted))
	req.Topics = []kmsg.FetchRequestTopic{{Topic: r.selection.Topic, TopicID: r.topic.TopicID, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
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
	opts := kgo.ProcessFetchPartitionOpts{Topic: r.selection.Topic, Partition: s.partition, Offset: s.at, IsolationLevel: r.selection.isolation()}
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
