package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// maxTimestampQuery asks ListOffsets for the record with the largest timestamp (KIP-734).
const maxTimestampQuery = -3

// timeSearches writes compressed batches with timestamps out of order, and searches the safe partitions by
// time. Their committed records never change, so the logs of the healed cluster decide whether a response was right.
type timeSearches struct {
	w       *world
	results []searchResult
}

// searchResult is the response to a search. Its offset is −1 if no record was found.
type searchResult struct {
	target
	queryMs             int64
	offset, timestampMs int64
	// visibleEnd is the offset below which the broker must have seen all records.
	visibleEnd int64
}

// produce sends one batch to a partition whose records need no key.
func (s *timeSearches) produce() {
	w := s.w
	t, ok := w.load.anyPartition(false)
	if !ok || t.partition.Leader < 0 || transactional(t.topic.Name) {
		return
	}
	// Package batch keeps zstd's coders for the next run, and their channels would belong to this run's bubble.
	codecs := []batch.Codec{batch.CodecNone, batch.CodecGzip, batch.CodecSnappy, batch.CodecLZ4}
	builder := batch.NewBuilder(batch.Options{Codec: codecs[w.rng.IntN(len(codecs))]})
	values := make([]string, 1+w.rng.IntN(5))
	for i := range values {
		w.load.values++
		values[i] = fmt.Sprintf("value %d", w.load.values)
		stamp := time.Now().Add(-w.between(0, 3*time.Second))
		if w.mix.tiered {
			w.tiers.noteTimestamp(values[i], stamp)
		}
		builder.Append(batch.Record{Timestamp: stamp.UnixMilli(), Value: []byte(values[i])})
	}
	records, err := builder.Build()
	if err != nil {
		w.failf("build a batch: %v", err)
		return
	}
	k := key{t.topic.ID, t.partition.ID}
	w.load.ask(w.node(t.partition.Leader), produceRequest(t.topic.Name, k, records, -1), func(resp kmsg.Response) {
		p := resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0]
		w.check.requireKnownError(kmsg.Produce, t.topic.Name, k.partition, p.ErrorCode)
		if p.ErrorCode == 0 {
			for i, value := range values {
				w.check.acknowledged(k, t.topic.Name, p.BaseOffset+int64(i), value, -1)
			}
		}
	})
}

// search asks a leader for the first record from some time on, or for the latest record.
func (s *timeSearches) search() {
	w := s.w
	t, ok := w.load.anySafePartition()
	if !ok || t.partition.Leader < 0 {
		return
	}
	result := searchResult{
		target: t, queryMs: w.began.Add(w.between(0, time.Since(w.began))).UnixMilli(),
		visibleEnd: w.check.committedEnd(key{t.topic.ID, t.partition.ID}),
	}
	if w.rng.IntN(4) == 0 {
		result.queryMs = maxTimestampQuery
	}
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID = -1
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: t.topic.Name, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{
		Partition: t.partition.ID, CurrentLeaderEpoch: int32(t.partition.LeaderEpoch), Timestamp: result.queryMs,
	}}}}
	w.load.ask(w.node(t.partition.Leader), req, func(resp kmsg.Response) {
		p := resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
		w.check.requireKnownError(kmsg.ListOffsets, t.topic.Name, t.partition.ID, p.ErrorCode)
		if p.ErrorCode != 0 {
			return
		}
		result.offset, result.timestampMs = p.Offset, p.Timestamp
		w.check.mu.Lock()
		defer w.check.mu.Unlock()
		s.results = append(s.results, result)
	})
}

// check compares each response with the records of its partition.
func (s *timeSearches) check() {
	timestamps := map[protocol.TopicPartition][]int64{}
	for _, r := range s.results {
		if timestamps[r.name()] == nil {
			timestamps[r.name()] = s.timestampsOf(r.target)
		}
		if wrong := r.contradiction(timestamps[r.name()]); wrong != "" {
			s.w.failf("a search of %s for the timestamp %d has found offset %d with the timestamp %d, but %s",
				r.name(), r.queryMs, r.offset, r.timestampMs, wrong)
		}
		s.w.check.timeSearches++
	}
}

// timestampsOf returns the timestamps of a safe partition's records, by offset.
func (s *timeSearches) timestampsOf(t target) (timestamps []int64) {
	c := &s.w.check
	p, _ := c.newestImage().Partition(t.name())
	content, err := c.contentFrom(key{t.topic.ID, p.ID}, c.log(p.Leader, t.topic, p.ID), 0)
	for _, b := range c.batches(content) {
		if err == nil {
			err = b.Each(func(r batch.Record) error {
				timestamps = append(timestamps, r.Timestamp)
				return nil
			})
		}
	}
	if err != nil {
		s.w.failf("read %s: %v", t.name(), err)
	}
	return timestamps
}

// contradiction says what is wrong with a result, or returns "".
func (r searchResult) contradiction(timestamps []int64) string {
	if r.offset >= int64(len(timestamps)) || (r.offset >= 0 && timestamps[r.offset] != r.timestampMs) {
		return "the log has no such record"
	}
	searched, least := timestamps[:max(r.offset, 0)], r.queryMs
	switch {
	case r.queryMs == maxTimestampQuery && r.offset < 0:
		return "" // The latest record was not committed yet.
	case r.queryMs == maxTimestampQuery:
		searched, least = timestamps[:max(r.offset, r.visibleEnd)], r.timestampMs+1
	case r.offset < 0:
		searched = timestamps[:r.visibleEnd]
	case r.timestampMs < r.queryMs:
		return "that is earlier"
	}
	if offset := slices.IndexFunc(searched, func(ms int64) bool { return ms >= least }); offset >= 0 {
		return fmt.Sprintf("offset %d has the timestamp %d", offset, timestamps[offset])
	}
	return ""
}
