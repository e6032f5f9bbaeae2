package share

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/broker/internal/share/inflight"
	"github.com/klamm/klamm/broker/internal/share/sharestate"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// produceTimeoutMs is how long the leader of a dead-letter topic waits for its replicas. It is
// below the timeout of peer's requests.
const produceTimeoutMs = 4000

// runDeadLetters writes the share partition's dead letters and then archives their records.
// As in Kafka, it also archives them if the letters cannot be written.
func (p *partition) runDeadLetters(ctx context.Context) {
	for {
		select {
		case <-p.lettersDue:
		case <-ctx.Done():
			return
		}
		p.mu.Lock()
		letters := p.letters
		p.mu.Unlock()
		if len(letters) == 0 {
			continue
		}
		err := p.writeDeadLetters(ctx, letters)
		if ctx.Err() != nil {
			return // the next leader finds them in the state Archiving
		}
		p.s.reportDeadLetters(p.group, err)
		if err != nil {
			p.s.counters.deadLetterFailures.Add(1)
			p.warn(err).Int64("offset", letters[0].First).Int("ranges", len(letters)).Msg("failed to write to the dead-letter topic; archiving the records without it")
		}
		p.mu.Lock()
		p.letters = append([]inflight.DeadLetter(nil), p.letters[len(letters):]...)
		p.window.Archive(letters)
		p.changedLocked()
		p.mu.Unlock()
	}
}

func deadLetterTask(group string) failure.Task {
	return failure.Task{
		Work:  fmt.Sprintf("write the dead letters of share group %.200q, so it archives their records without a copy", group),
		Step:  "correct the dead-letter topic or the group's errors.deadletterqueue configs, and the next dead letter ends this warning",
		Group: group,
	}
}

// reportDeadLetters passes the result of a write on to health, unless the broker has forgotten the group meanwhile.
func (s *Service) reportDeadLetters(g *group, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.groups[g.name] == g {
		s.cfg.Tasks.Report(deadLetterTask(g.name), err)
	}
}

func (p *partition) writeDeadLetters(ctx context.Context, letters []inflight.DeadLetter) error {
	s := p.s.settingsOf(p.group)
	if err := p.s.prepareDeadLetterTopic(ctx, s.deadLetterTopic); err != nil {
		return err
	}
	w := letterWriter{p: p, topic: s.deadLetterTopic, maxBytes: p.s.deadLetterSettings(s.deadLetterTopic).MaxMessageBytes, builder: batch.NewBuilder(batch.Options{})}
	need := min(w.bytesFor(letters, s.copyRecords), p.s.letterLimit())
	// The group's own limit comes first, so that its writers do not queue up ahead of other groups.
	own := min(need, p.s.groupLetterLimit())
	if err := p.group.letterMemory.Acquire(ctx, own); err != nil {
		return err
	}
	defer p.group.letterMemory.Release(own)
	if err := p.s.letterMemory.Acquire(ctx, need); err != nil {
		return err
	}
	defer p.s.letterMemory.Release(need)
	source := recordSource{p: p}
	for _, l := range letters {
		for offset := l.First; offset <= l.Last; offset++ {
			var r batch.Record
			if s.copyRecords {
				r.Key, r.Value = source.at(ctx, offset)
				if ctx.Err() != nil {
					return ctx.Err()
				}
			}
			if err := w.add(ctx, r, p.deadLetterHeaders(l, offset)); err != nil {
				return err
			}
		}
	}
	return w.flush(ctx)
}

func (p *partition) deadLetterHeaders(l inflight.DeadLetter, offset int64) []batch.Header {
	cause := "Offset delivery count exceeded the threshold."
	if l.Rejected {
		cause = "Offset rejected by client."
	}
	return []batch.Header{
		{Key: "__dlq.errors.topic", Value: []byte(p.log.TopicPartition().Topic)},
		{Key: "__dlq.errors.partition", Value: strconv.AppendInt(nil, int64(p.key.Index), 10)},
		{Key: "__dlq.errors.offset", Value: strconv.AppendInt(nil, offset, 10)},
		{Key: "__dlq.errors.group", Value: []byte(p.key.Group)},
		{Key: "__dlq.errors.delivery.count", Value: strconv.AppendInt(nil, int64(l.DeliveryCount), 10)},
		{Key: "__dlq.errors.message", Value: []byte(cause)},
	}
}

// prepareDeadLetterTopic checks that the group may write to its dead-letter topic, and creates
// the topic if that is allowed.
func (s *Service) prepareDeadLetterTopic(ctx context.Context, name string) error {
	rules := s.deadLetterSettings(name)
	exists := func(context.Context) bool {
		_, ok := s.image.Load().Topic(name)
		return ok
	}
	switch {
	case name == "":
		return errors.New("the group has no errors.deadletterqueue.topic.name any more")
	case strings.HasPrefix(name, "__") || !strings.HasPrefix(name, rules.Prefix):
		return fmt.Errorf("the name %q must start with errors.deadletterqueue.topic.name.prefix, %q, and not with __", name, rules.Prefix)
	case exists(ctx):
	case !rules.AutoCreate:
		return fmt.Errorf("topic %q does not exist; create it, or set errors.deadletterqueue.auto.create.topics.enable", name)
	case mirrorstate.Reservations(s.image.Load())(name) != "":
		return fmt.Errorf("topic %q does not exist, and matches the pattern of a mirror; create it, or change the pattern", name)
	default:
		configs := map[string]string{config.DeadLetterTopicKey: "true", "message.timestamp.type": "CreateTime"}
		creating, cancel := context.WithTimeout(ctx, retryTimeout)
		defer cancel()
		if err := s.cfg.CreateTopic(creating, name, configs); err != nil {
			return fmt.Errorf("create topic %q: %w", name, err)
		}
		retry(creating, exists)
	}
	if !s.deadLetterSettings(name).Enabled {
		return fmt.Errorf("topic %q does not take dead letters; set its config %s", name, config.DeadLetterTopicKey)
	}
	return nil
}

// letterWriter sends dead letters in batches that the topic accepts.
type letterWriter struct {
	p        *partition
	topic    string
	maxBytes int
	builder  *batch.Builder
}

// letterLimit is the size of Service.letterMemory.
func (s *Service) letterLimit() int64 { return s.cfg.PartitionBytes / 4 }

// groupLetterLimit is the size of group.letterMemory. A writer holds its memory while it retries, so
// a group whose dead-letter topic is unavailable would otherwise hold all of it.
func (s *Service) groupLetterLimit() int64 { return s.letterLimit() / 2 }

// bytesFor estimates the memory that writing the letters takes. A batch is also in its request.
func (w *letterWriter) bytesFor(letters []inflight.DeadLetter, copyRecords bool) int64 {
	if copyRecords {
		return 3*int64(w.maxBytes) + maxCopiedBytes
	}
	const headerBytes = 512
	var count int64
	for _, l := range letters {
		count += l.Last - l.First + 1
	}
	return 2 * min(count*int64(headerBytes+len(w.p.key.Group)), int64(w.maxBytes))
}

// fieldRoom is more than the lengths and other fixed fields of a record or a header take.
const fieldRoom = 32

func (w *letterWriter) add(ctx context.Context, r batch.Record, headers []batch.Header) error {
	size := fieldRoom
	for _, h := range headers {
		size += fieldRoom + len(h.Key) + len(h.Value)
	}
	if copied := len(r.Key) + len(r.Value); batch.HeaderSize+size+copied <= w.maxBytes {
		size += copied
	} else {
		r.Key, r.Value = nil, nil // the headers still say where the record is
	}
	if w.builder.Size()+size > w.maxBytes {
		if err := w.flush(ctx); err != nil {
			return err
		}
	}
	r.Timestamp, r.Headers = time.Now().UnixMilli(), batch.NewHeaders(headers...)
	w.builder.Append(r)
	return nil
}

func (w *letterWriter) flush(ctx context.Context) error {
	count := w.builder.Count()
	if count == 0 {
		return nil
	}
	records, err := w.builder.Build()
	if err != nil {
		return err
	}
	w.builder = batch.NewBuilder(batch.Options{})
	retry(ctx, func(ctx context.Context) bool {
		err = w.produce(ctx, records)
		return !retriableProduce(err)
	})
	if err != nil {
		return fmt.Errorf("produce to %q: %w", w.topic, err)
	}
	w.p.s.counters.deadLetters.Add(int64(count))
	return nil
}

func retriableProduce(err error) bool {
	switch protocol.CodeOf(err) {
	case protocol.ErrNetworkException, protocol.ErrNotLeaderForPartition, protocol.ErrRequestTimedOut, protocol.ErrKafkaStorageError,
		protocol.ErrNotEnoughReplicas, protocol.ErrNotEnoughReplicasAfterAppend, protocol.ErrUnknownTopicOrPartition, protocol.ErrUnknownTopicID:
		return true
	}
	return false
}

// produce sends a batch to the leader, even if that is this broker: it is validated and
// authorized like any producer's.
func (w *letterWriter) produce(ctx context.Context, records batch.Batch) error {
	topic, ok := w.p.s.image.Load().Topic(w.topic)
	if !ok {
		return protocol.ErrUnknownTopicOrPartition
	}
	target, ok := topic.Partition(w.p.key.Index % int32(topic.NumPartitions()))
	if !ok || target.Leader == protocol.NoNode {
		return protocol.ErrNotLeaderForPartition
	}
	call := &produceCall{topic: topic.Name, id: sharestate.Partition{TopicID: topic.ID, Index: target.ID}, records: records, result: make(chan error, 1)}
	w.p.s.deadLetters.Add(target.Leader, call)
	select {
	case err := <-call.result:
		return err
	case <-ctx.Done():
		return protocol.ErrRequestTimedOut
	}
}

// produceCall is one batch of dead letters.
type produceCall struct {
	topic   string
	id      sharestate.Partition
	records batch.Batch
	result  chan error // size 1
}

func (c *produceCall) Key() sharestate.Partition { return c.id }

// Weight keeps a request to about 4 MiB.
func (c *produceCall) Weight() int { return 1 + len(c.records)>>10 }

func sendDeadLetters(ctx context.Context, link *peer.Link, calls []*produceCall) {
	req := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: produceTimeoutMs}
	position := make(map[string]int)
	for _, c := range calls {
		if _, ok := position[c.topic]; !ok {
			position[c.topic], req.Topics = len(req.Topics), append(req.Topics, kmsg.ProduceRequestTopic{Topic: c.topic, TopicID: c.id.TopicID})
		}
		t := &req.Topics[position[c.topic]]
		t.Partitions = append(t.Partitions, kmsg.ProduceRequestTopicPartition{Partition: c.id.Index, Records: c.records})
	}
	resp, err := peer.Request[*kmsg.ProduceResponse](ctx, link, req)
	for _, c := range calls {
		if err != nil {
			c.result <- fmt.Errorf("%w: %w", protocol.ErrNetworkException, err)
		} else {
			c.result <- c.resultIn(resp)
		}
	}
}

func (c *produceCall) resultIn(resp *kmsg.ProduceResponse) error {
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if (t.TopicID == c.id.TopicID || t.Topic == c.topic) && p.Partition == c.id.Index {
				return peer.ErrorOf(p.ErrorCode, p.ErrorMessage)
			}
		}
	}
	return protocol.ErrUnknownTopicOrPartition
}
