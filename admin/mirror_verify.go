package admin

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// VerifiedCopy is the result of comparing a mirrored partition with its source.
type VerifiedCopy struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// From and To bound what was compared, To excluded.
	From  int64 `json:"from"`
	To    int64 `json:"to"`
	Equal bool  `json:"equal"`
	// Unverified is set if the partition is now marked as unverified, and Cleared if it no longer is.
	Unverified bool     `json:"unverified"`
	Cleared    bool     `json:"cleared"`
	Problems   []string `json:"problems"`

	caughtUp, differs, survivorsDiffer, transactional bool
	// equalUntil is the offset below which the comparison has found no difference.
	equalUntil int64
}

// VerifyMirror compares the given topics of a mirror, or all that the source has not deleted, with the source. It calls each
// with every result. Unless dryRun is set, a partition that differs is marked as unverified, and one that passes no longer is.
func (c *Client) VerifyMirror(ctx context.Context, source *Client, name string, topics []string, dryRun bool, each func(VerifiedCopy)) error {
	m, err := c.mirrorOf(ctx, source, name)
	if err != nil {
		return err
	}
	selected, err := m.selectTopics(topics)
	if err != nil {
		return err
	}
	for _, t := range selected {
		if t.SourceDeleted && len(topics) == 0 {
			continue
		}
		v := &copyVerification{topic: t}
		err := v.run(ctx, c, source, func(result VerifiedCopy) error {
			if !dryRun {
				if err := c.recordVerification(ctx, name, t, &result); err != nil {
					return err
				}
			}
			each(result)
			return ctx.Err()
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// recordVerification sets or removes the mark that keeps a partition from being promoted.
func (c *Client) recordVerification(ctx context.Context, mirror string, t *MirrorTopic, result *VerifiedCopy) error {
	setNote := func(text string) error {
		note := mirrorstate.NoteChange{Note: mirrorstate.Unverified, Partition: result.Partition, Text: text}
		return c.changeMirror(ctx, mirrorstate.Change{Mirror: mirror, TopicChanges: []mirrorstate.TopicChange{{ID: t.id, Notes: []mirrorstate.NoteChange{note}}}})
	}
	switch {
	case result.Unverified && result.Equal && result.caughtUp:
		result.Unverified, result.Cleared = false, true
		return setNote("")
	case !result.Unverified && result.differs && t.in(mirrorstate.Mirroring, mirrorstate.Paused):
		err := setNote(fmt.Sprintf("a comparison has found a difference from the source below offset %d", result.To))
		result.Unverified = err == nil
		if err != nil { // a principal that may only read still gets all results
			result.Problems = append(result.Problems, "the partition cannot be marked as unverified: "+err.Error())
		}
	}
	return nil
}

// copyVerification compares one topic.
type copyVerification struct {
	topic       *MirrorTopic
	here, there *verification
}

func (v *copyVerification) run(ctx context.Context, c, source *Client, each func(VerifiedCopy) error) error {
	v.here = &verification{c: c, leadersOnly: true}
	v.there = &verification{c: source, leadersOnly: true}
	// A topic that cannot be compared fails in each partition, and the other topics are still compared.
	failure := cmp.Or(v.here.find(ctx, v.topic.Name), onSource(v.there.find(ctx, v.topic.Name)))
	var ends map[topicIndex]listed
	if failure == nil {
		failure = v.topic.checkSourceTopic(v.there.topic)
		ends = source.listOffsets(ctx, latestTimestamp, false, v.there.topic)
	}
	v.here.tiered, v.there.tiered = false, false // the clusters share no remote records
	for _, p := range v.topic.Partitions {
		var out VerifiedCopy
		err := failure
		// As between replicas, retention and compaction can interfere. The comparison then starts over.
		for attempt := 0; failure == nil; attempt++ {
			out, err = v.partition(ctx, p, ends[topicIndex{v.topic.Name, p.Partition}].offset)
			if again := (attempt < 5 && errors.Is(err, protocol.ErrOffsetOutOfRange)) || (attempt < 2 && out.survivorsDiffer); !again {
				break
			}
		}
		out.differs = len(out.Problems) > 0
		if err != nil {
			out.Problems = append(out.Problems, err.Error())
		}
		out.Topic, out.Partition, out.Unverified = v.topic.Name, p.Partition, p.Unverified != ""
		out.Equal, out.Problems = len(out.Problems) == 0, nonNil(out.Problems)
		if err := each(out); err != nil {
			return err
		}
	}
	return nil
}

// openLeader returns the leader's replica, which gets a moment to reach the offset atLeast.
func (v *verification) openLeader(ctx context.Context, holder, partition int32, atLeast int64) (*replicaCopy, error) {
	leader := int32(protocol.NoNode)
	if int(partition) < len(v.topic.Partitions) {
		leader = v.topic.Partitions[partition].Leader
	}
	if _, isRunning := v.running[leader]; !isRunning {
		return nil, fmt.Errorf("%s has no leader for the partition", holderName(holder))
	}
	c := &replicaCopy{broker: holder, read: v.reader(leader, partition)}
	if err := v.open(ctx, leader, partition, c, atLeast); err != nil {
		return nil, fmt.Errorf("%s: broker %d: %w", holderName(holder), leader, err)
	}
	return c, nil
}

func (v *copyVerification) partition(ctx context.Context, p MirrorPartition, sourceEnd int64) (out VerifiedCopy, _ error) {
	// A copy that still lags may miss another tombstone, which its mark must cover.
	wanted := int64(0)
	if p.Unverified != "" && p.Lag >= 0 {
		wanted = sourceEnd
	}
	here, err := v.here.openLeader(ctx, holderMirror, p.Partition, wanted)
	if err != nil {
		return out, err
	}
	out.To = here.highWatermark
	if p.CopyEnd >= 0 {
		out.To = min(out.To, p.CopyEnd)
	}
	there, err := v.there.openLeader(ctx, holderSource, p.Partition, out.To)
	if err != nil {
		return out, err
	}
	if there.highWatermark < out.To {
		out.Problems = append(out.Problems, fmt.Sprintf("the source ends at offset %d, but the copy at %d", there.highWatermark, out.To))
	}
	if there.start < here.start && !v.topic.in(mirrorstate.Promoted) {
		out.Problems = append(out.Problems, fmt.Sprintf("the source starts at offset %d, but the copy at %d", there.start, here.start))
	}
	out.caughtUp = p.CopyEnd >= 0 || (sourceEnd >= 0 && out.To >= sourceEnd)
	out.From = max(here.start, there.start)
	out.To = max(out.From, min(out.To, there.highWatermark))
	compact := v.here.compact || v.there.compact
	if err := out.compare(ctx, here, there, compact); err != nil || compact || !out.transactional || len(out.Problems) > 0 {
		return out, err
	}
	return out, v.compareCommitted(ctx, p.Partition, &out)
}

// compare reads both logs. For compacted ones, it also replays the transactions, as a read_committed consumer does.
func (out *VerifiedCopy) compare(ctx context.Context, here, there *replicaCopy, compact bool) error {
	read := there.read
	there.read = func(ctx context.Context, offset int64) ([]batch.Batch, int64, error) {
		batches, highWatermark, err := read(ctx, offset)
		for _, b := range batches {
			if b.IsTransactional() { // the copy has these IDs
				b.SetProducer(batch.Producer{ID: (b.ProducerID() + point.ProducerIDShift) & math.MaxInt64, Epoch: b.ProducerEpoch(), BaseSequence: b.BaseSequence()})
				out.transactional = true
			}
		}
		return batches, highWatermark, err
	}
	copies := []*replicaCopy{here, there}
	here.next, there.next = out.From, out.From
	survivors := newSurvivorCheck(copies, out.From, out.To)
	for at := out.From; at < out.To; {
		next, err := readRange(ctx, copies, at, out.To)
		if err != nil {
			return err
		}
		if offset, differs := firstDifference(here.held, there.held, at, min(next, out.To), compact); differs {
			out.Problems = append(out.Problems, fmt.Sprintf("the copy differs from the source at offset %d", offset))
			out.equalUntil = offset
			return nil
		}
		for _, c := range copies {
			if compact {
				err = cmp.Or(err, survivors.add(c.broker, c.held))
			}
			c.held = nil
		}
		at = next
		if err != nil {
			return err
		}
	}
	out.equalUntil = out.To
	if !compact || out.From == out.To {
		return nil
	}
	problems, err := survivors.finish(ctx, copies)
	out.Problems, out.survivorsDiffer = append(out.Problems, problems...), len(problems) > 0
	return err
}

// firstDifference finds the first offset in a range whose records differ. Unless the logs are
// compacted, a record that only one of them has is a difference too.
func firstDifference(a, b []batch.Batch, from, to int64, compact bool) (int64, bool) {
	if slices.EqualFunc(a, b, haveSameRecords) {
		return 0, false
	}
	one, failed := records(a)
	two, alsoFailed := records(b)
	first := to
	if unreadable := cmp.Or(failed, alsoFailed); unreadable != nil {
		first = max(from, *unreadable)
	}
	for _, pair := range [][2]map[int64]string{{one, two}, {two, one}} {
		for offset, sum := range pair[0] {
			if other, ok := pair[1][offset]; offset >= from && other != sum && (ok || !compact) {
				first = min(first, offset)
			}
		}
	}
	return first, first < to
}

// haveSameRecords spares decompressing batches that differ at most in their leader epochs and producers.
func haveSameRecords(a, b batch.Batch) bool {
	return a.BaseOffset() == b.BaseOffset() && a.Attributes() == b.Attributes() && a.RecordCount() == b.RecordCount() &&
		a.BaseTimestamp() == b.BaseTimestamp() && a.MaxTimestamp() == b.MaxTimestamp() && bytes.Equal(a.Records(), b.Records())
}

// compareCommitted checks that read_committed consumers get the same offsets from both clusters.
func (v *copyVerification) compareCommitted(ctx context.Context, partition int32, out *VerifiedCopy) error {
	key, end := topicIndex{v.topic.Name, partition}, out.To
	sides := []*verification{v.here, v.there}
	for _, side := range sides {
		t, _ := selectPartitions(side.topic, []int32{partition}) // openLeader has found it
		stable := side.c.listOffsets(ctx, latestTimestamp, true, t)[key]
		if stable.err != nil {
			return stable.err
		}
		end = min(end, stable.offset)
	}
	var counts [2]int64
	var sums [2]uint64
	for i, side := range sides {
		r := side.c.newReader(Selection{ReadCommitted: true})
		for record, err := range r.records(ctx, span{topic: key.topic, partition: partition, at: out.From, end: end}) {
			if err != nil {
				return err
			}
			const fnvPrime = 1099511628211
			counts[i], sums[i] = counts[i]+1, (sums[i]^uint64(record.Offset))*fnvPrime
		}
	}
	if counts[0] != counts[1] || sums[0] != sums[1] {
		out.Problems = append(out.Problems, fmt.Sprintf("read_committed consumers get other records below offset %d: %d from the copy, and %d from the source", end, counts[0], counts[1]))
	}
	return nil
}
