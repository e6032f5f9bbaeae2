package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin/internal/ask"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/protocol"
)

// The timestamps of ListOffsets that stand for the ends of a log.
const (
	latestTimestamp   = -1
	earliestTimestamp = -2
	// earliestLocalTimestamp skips the records that only remote storage has (KIP-405).
	earliestLocalTimestamp = -4
)

// listed is the result of ListOffsets for one partition. The offset is -1 if there is an
// error, or if no record has the timestamp.
type listed struct {
	offset int64
	err    error
}

// listOffsets asks the leaders that the topics' metadata names, and returns a result for each partition.
// Unlike kadm, it does not wait for partitions that are offline.
func (c *Client) listOffsets(ctx context.Context, timestamp int64, readCommitted bool, topics ...topicMetadata) map[topicIndex]listed {
	return c.listOffsetsAs(ctx, int32(protocol.NoNode), timestamp, readCommitted, topics)
}

// listStartsAndEnds sends both requests at once, so that an unresponsive leader cannot use up the time that the
// other leaders need for the second.
func (c *Client) listStartsAndEnds(ctx context.Context, topics ...topicMetadata) (starts, ends map[topicIndex]listed) {
	var listing sync.WaitGroup
	listing.Go(func() { starts = c.listOffsets(ctx, earliestTimestamp, false, topics...) })
	ends = c.listOffsets(ctx, latestTimestamp, false, topics...)
	listing.Wait()
	raiseEndsToStarts(starts, ends)
	return starts, ends
}

// raiseEndsToStarts corrects an end that was read before its start, while records were written and deleted.
func raiseEndsToStarts(starts, ends map[topicIndex]listed) {
	for key, end := range ends {
		if start := starts[key]; end.err == nil && start.offset > end.offset {
			ends[key] = start
		}
	}
}

// listOffsetsAs is listOffsets with a replica ID. With protocol.DebuggingReplica, the latest offset is the log end offset.
func (c *Client) listOffsetsAs(ctx context.Context, replicaID int32, timestamp int64, readCommitted bool, topics []topicMetadata) map[topicIndex]listed {
	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	leaders := make(map[int32]bool)
	for _, t := range topics {
		for _, p := range t.Partitions {
			leaders[p.Leader] = true
		}
	}
	delete(leaders, int32(protocol.NoNode))
	shards, _ := ask.Each(slices.Collect(maps.Keys(leaders)), func(broker int32) ([]kgo.ResponseShard, error) {
		req := listOffsetsRequest(topics, timestamp, broker)
		req.ReplicaID, req.IsolationLevel = replicaID, int8(boolInt(readCommitted))
		return c.listOffsetsAt(ctx, broker, req), nil
	})
	return listedOffsets(topics, slices.Concat(shards...))
}

// listOffsetsAt leaves only the retries to franz-go. That would otherwise read the topics' metadata again, and
// keep 500 bytes of each partition in its cache.
func (c *Client) listOffsetsAt(ctx context.Context, leader int32, req *kmsg.ListOffsetsRequest) []kgo.ResponseShard {
	resp, err := req.RequestWith(ctx, c.neededBroker(leader))
	hasError := func(t kmsg.ListOffsetsResponseTopic) bool {
		return slices.ContainsFunc(t.Partitions, func(p kmsg.ListOffsetsResponseTopicPartition) bool { return p.ErrorCode != 0 })
	}
	shards := []kgo.ResponseShard{{Req: req, Resp: resp, Err: err}}
	if ctx.Err() == nil && (err != nil || slices.ContainsFunc(resp.Topics, hasError)) {
		shards = c.kgo.RequestSharded(ctx, req)
	}
	for i := range shards {
		shards[i].Err = c.explainTimeout(shards[i].Err)
	}
	return shards
}

func listOffsetsRequest(topics []topicMetadata, timestamp int64, leader int32) *kmsg.ListOffsetsRequest {
	req := kmsg.NewPtrListOffsetsRequest()
	req.TimeoutMillis = timeoutMs(brokerTimeout)
	for _, t := range topics {
		asked := kmsg.ListOffsetsRequestTopic{Topic: text(t.Topic)}
		for _, p := range t.Partitions {
			if p.Leader == leader {
				asked.Partitions = append(asked.Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: p.Partition, CurrentLeaderEpoch: -1, Timestamp: timestamp})
			}
		}
		if len(asked.Partitions) > 0 {
			req.Topics = append(req.Topics, asked)
		}
	}
	return req
}

// listedOffsets has a result for every partition of the topics.
func listedOffsets(topics []topicMetadata, shards []kgo.ResponseShard) map[topicIndex]listed {
	results := make(map[topicIndex]listed, countPartitions(topics))
	for _, t := range topics {
		for _, p := range t.Partitions {
			results[topicIndex{text(t.Topic), p.Partition}] = listed{-1, errNoLeader}
		}
	}
	for _, shard := range shards {
		if shard.Err != nil {
			for _, t := range shard.Req.(*kmsg.ListOffsetsRequest).Topics {
				for _, p := range t.Partitions {
					results[topicIndex{t.Topic, p.Partition}] = listed{-1, shard.Err}
				}
			}
			continue
		}
		for _, t := range shard.Resp.(*kmsg.ListOffsetsResponse).Topics {
			for _, p := range t.Partitions {
				results[topicIndex{t.Topic, p.Partition}] = listed{p.Offset, refusal(protocol.Error(p.ErrorCode), nil)}
			}
		}
	}
	return results
}

var errNoLeader = errors.New("it has no leader; klamm metadata explain shows why")

// Position is a place in a partition. The zero value is the start.
type Position struct {
	offset  int64 // counted back from the end if fromEnd is set
	fromEnd bool
	time    time.Time
}

// ParsePosition reads start, end, an offset, -N for N offsets before the end, a time, or a
// duration such as 15m for that long before now. A time without a zone is UTC.
func ParsePosition(s string, now time.Time) (Position, error) {
	switch s {
	case "start", "earliest":
		return Position{}, nil
	case "end", "latest":
		return Position{fromEnd: true}, nil
	}
	back, fromEnd := strings.CutPrefix(s, "-")
	if n, err := grammar.Integer(back); err == nil && n >= 0 && !strings.ContainsAny(back, "+-") {
		return Position{offset: n, fromEnd: fromEnd}, nil
	}
	if t, err := grammar.Time(s, now); err == nil {
		return Position{time: t}, nil
	}
	return Position{}, fmt.Errorf("%q is not a position; expected start, end, an offset, -N for the last N, a time such as 2026-01-31T12:00:00Z, or a duration such as 15m or 7d", s)
}

// Before reports whether p comes before q in every partition. Positions of different kinds cannot be compared.
func (p Position) Before(q Position) bool {
	switch {
	case p.time.IsZero() != q.time.IsZero() || p.fromEnd != q.fromEnd:
		return false
	case p.fromEnd:
		return p.offset > q.offset
	}
	return p.offset < q.offset || p.time.Before(q.time)
}

// inFuture reports whether p is a time that has not come yet, such as a local time that was read
// as UTC. The margin is for a position that was computed as "now" on another clock.
func (p Position) inFuture() bool { return time.Until(p.time) > time.Second }

// firstTimestamp is the first time with 10 digits of seconds, in 2001.
const firstTimestamp = 1e9

// check refuses an offset beyond the end of every log that looks like a time since 1970, in seconds
// or a fraction of them. Moving to the end instead would skip the records since that time. In a log
// that is nearly as long, the number is taken as an offset.
func (p Position) check(end int64) error {
	if p.fromEnd || p.offset/2 <= end {
		return nil
	}
	for perSecond := int64(1); perSecond <= 1e9; perSecond *= 1000 {
		seconds := p.offset / perSecond
		// Larger numbers, such as 9999999999, are a way to write "beyond the end".
		if seconds >= firstTimestamp && (seconds < math.MaxUint32 || (perSecond == 1000 && seconds <= latestJSONTime.Unix())) {
			at := time.Unix(seconds, p.offset%perSecond*(1e9/perSecond))
			return fmt.Errorf("offset %d is far beyond the end at %d; for that timestamp, write %s", p.offset, end, at.UTC().Format(time.RFC3339Nano))
		}
	}
	return nil
}

// span is the readable range of a partition, and a position within it.
type span struct {
	topic          string
	partition      int32
	start, at, end int64
}

// resolve finds a position in each partition of a topic. One outside the log becomes its
// nearest end.
func (c *Client) resolve(ctx context.Context, t topicMetadata, pos Position, readCommitted bool) ([]span, error) {
	starts, ends := c.listOffsets(ctx, earliestTimestamp, false, t), c.listOffsets(ctx, latestTimestamp, readCommitted, t)
	var ranges []span
	for _, p := range t.Partitions {
		key := topicIndex{text(t.Topic), p.Partition}
		if err := cmp.Or(starts[key].err, ends[key].err); err != nil {
			return nil, fmt.Errorf("partition %s: %w", key, err)
		}
		ranges = append(ranges, span{topic: key.topic, partition: p.Partition, start: starts[key].offset, end: ends[key].offset})
	}
	return c.locate(ctx, t, ranges, pos, readCommitted)
}

// locate is resolve for partitions whose ranges are known.
func (c *Client) locate(ctx context.Context, t topicMetadata, ranges []span, pos Position, readCommitted bool) ([]span, error) {
	var longest int64
	for _, s := range ranges {
		longest = max(longest, s.end)
	}
	if err := pos.check(longest); err != nil {
		return nil, about("topic", text(t.Topic), err)
	}
	var byTime map[topicIndex]listed
	if !pos.time.IsZero() {
		byTime = c.listOffsets(ctx, pos.time.UnixMilli(), readCommitted, t)
	}
	var spans []span
	for _, s := range ranges {
		key := topicIndex{s.topic, s.partition}
		if err := byTime[key].err; err != nil {
			return nil, fmt.Errorf("partition %s: %w", key, err)
		}
		s.at = pos.offset
		switch {
		case byTime != nil && byTime[key].offset >= 0:
			s.at = byTime[key].offset
		case byTime != nil, pos.fromEnd:
			s.at = s.end - pos.offset
		}
		s.at = s.clamp(s.at)
		spans = append(spans, s)
	}
	return spans, nil
}

func (s span) clamp(offset int64) int64 { return max(s.start, min(offset, s.end)) }
