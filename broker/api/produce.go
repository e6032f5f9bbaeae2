package api

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/fetch"
	"github.com/klamm/klamm/broker/internal/txn"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/base/saturate"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/protocol/server"
	"github.com/klamm/klamm/storage"
)

// imageSource provides the newest image.
type imageSource interface {
	Image() *metadata.Image
}

// partitionSource finds the replicas on this broker. *replica.Manager implements it.
type partitionSource interface {
	Partition(topicID protocol.UUID, partition int32) (*replica.Partition, bool)
}

// The values of acks.
const (
	acksAll  int16 = -1 // respond once the ISR has the batch
	acksNone int16 = 0  // do not respond
	acksOne  int16 = 1  // respond once the leader has the batch
)

// adminClient is the client ID that may write to internal topics (AdminUtils.java).
const adminClient = "__admin_client"

// Produce handles Produce requests. It validates and appends on the connection's reader goroutine,
// which keeps a connection's batches in order. It waits for the high watermark on the connection's
// writer goroutine.
type Produce struct {
	// Transactions is set by broker.Transactions.Produce. Without it transactional batches are refused.
	Transactions *txn.Service

	images     imageSource
	partitions partitionSource
	log        zerolog.Logger
	// extraFlushes has a token for each sync that runs in a goroutine of its own.
	extraFlushes chan struct{}
}

// NewProduce returns the handler for the partitions of this broker.
func NewProduce(images imageSource, partitions partitionSource, log zerolog.Logger) *Produce {
	return &Produce{images: images, partitions: partitions, log: log, extraFlushes: make(chan struct{}, maxExtraFlushes)}
}

// API returns the handler's entry for a server. Versions 0 to 2 are not served, although
// ApiVersions still lists them for old librdkafka clients (KIP-896).
func (h *Produce) API() server.API {
	produce := server.Serve(kmsg.Produce, h.Handle)
	produce.RunsAhead = true
	return produce
}

// produceRun is one produce request in progress. One goroutine owns it at a time.
type produceRun struct {
	h        *Produce
	version  int16
	acks     int16
	listener string
	deadline time.Time
	topics   []produceTopic
	entries  []produceEntry
	writer   *txn.Writer // of the transactional batches, if any
}

// produceTopic is a topic of the request, by name or, from v13 on, by ID. The other field is zero.
type produceTopic struct {
	name    string
	id      protocol.UUID
	entries int // the number of its partitions in the request
}

// produceEntry is the state of one partition's batch.
type produceEntry struct {
	topic     int // an index into produceRun.topics
	index     int32
	records   []byte      // aliases the frame
	batch     batch.Batch // aliases the frame; nil unless records is one batch
	partition *replica.Partition
	options   storage.AppendOptions

	appended      replica.Appended
	inLog         bool // appended is set
	pending       bool // waits for the high watermark
	logAppendTime int64
	logStart      int64
	err           error
	refused       []batch.RecordError
}

// Handle appends the valid batches. It responds at once, unless it must wait for followers or for a
// sync. The connection's writer goroutine then waits and responds.
func (h *Produce) Handle(ctx context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.ProduceRequest)
	run := &produceRun{
		h: h, version: body.Version, acks: body.Acks, listener: req.Conn.Listener,
		deadline: req.Received.Add(saturate.Millis(body.TimeoutMillis)),
	}
	run.list(body)
	if err := run.checkTransactions(body); err != nil {
		run.failAll(err)
		return run.respond()
	}
	run.resolve(req.ClientID == adminClient)
	if body.Acks < acksAll || body.Acks > acksOne {
		for i := range run.entries {
			if e := &run.entries[i]; e.err == nil {
				e.err = protocol.ErrInvalidRequiredAcks
			}
		}
		return run.respond()
	}
	if run.writer != nil {
		run.admitTransaction(ctx)
	}
	for i := range run.entries {
		e := &run.entries[i]
		run.appendInOrder(e, req)
		e.count()
		e.records, e.batch = nil, nil // the server reuses the frame
	}
	if !run.ready() {
		return server.Answer{Wait: run.wait, Ready: run.ready}
	}
	return run.respond()
}

// produceLists finds the repeated topics and partitions of a large request, which may fill its
// whole frame with them. A small request uses a linear search instead.
type produceLists struct {
	topics  map[produceTopic]int // indexes into produceRun.topics; the entries field of each key is 0
	entries map[produceIndex]int
}

type produceIndex struct {
	topic     int
	partition int32
}

// list collects the request's partitions. As in Kafka, a repeated partition gets one result, for
// its last records.
func (run *produceRun) list(body *kmsg.ProduceRequest) {
	n := 0
	for i := range body.Topics {
		n += len(body.Topics[i].Partitions)
	}
	run.entries = make([]produceEntry, 0, n)
	run.topics = make([]produceTopic, 0, len(body.Topics))
	var lists produceLists
	if len(body.Topics) > fetch.FewPartitions || n > fetch.FewPartitions {
		lists = produceLists{make(map[produceTopic]int), make(map[produceIndex]int, n)}
	}
	for i := range body.Topics {
		t := &body.Topics[i]
		if len(t.Partitions) == 0 {
			continue // Kafka omits it from the response
		}
		topic := run.listTopic(&lists, produceTopic{name: t.Topic, id: t.TopicID})
		for j := range t.Partitions {
			run.listEntry(&lists, topic, &t.Partitions[j])
		}
	}
}

func (run *produceRun) listTopic(lists *produceLists, topic produceTopic) int {
	if lists.topics != nil {
		if at, ok := lists.topics[topic]; ok {
			return at
		}
		lists.topics[topic] = len(run.topics)
	} else {
		for i := range run.topics {
			if run.topics[i].name == topic.name && run.topics[i].id == topic.id {
				return i
			}
		}
	}
	run.topics = append(run.topics, topic)
	return len(run.topics) - 1
}

func (run *produceRun) listEntry(lists *produceLists, topic int, p *kmsg.ProduceRequestTopicPartition) {
	if lists.entries != nil {
		index := produceIndex{topic, p.Partition}
		if at, ok := lists.entries[index]; ok {
			run.entries[at].records = p.Records
			return
		}
		lists.entries[index] = len(run.entries)
	} else {
		for i := range run.entries {
			if e := &run.entries[i]; e.topic == topic && e.index == p.Partition {
				e.records = p.Records
				return
			}
		}
	}
	run.topics[topic].entries++
	run.entries = append(run.entries, produceEntry{
		topic: topic, index: p.Partition, records: p.Records, logAppendTime: -1, logStart: -1,
	})
}

func (run *produceRun) failAll(err error) {
	for i := range run.entries {
		run.entries[i].err = err
	}
}

// resolve finds the partitions on this broker and parses their batches.
func (run *produceRun) resolve(mayWriteInternal bool) {
	img := run.h.images.Image()
	for i := range run.entries {
		e := &run.entries[i]
		topic, err := resolveProduceTopic(img, &run.topics[e.topic], run.version >= 13)
		if err != nil {
			e.err = err
			continue
		}
		if _, ok := topic.Partition(e.index); !ok {
			e.err = protocol.ErrUnknownTopicOrPartition
			continue
		}
		p, ok := run.h.partitions.Partition(topic.ID, e.index)
		if ok {
			e.partition = p
		}
		if e.batch, e.err = parseBatch(e.records, run.version); e.err == nil && !ok {
			e.err = protocol.ErrNotLeaderForPartition
		}
		if e.err == nil && !mayWriteInternal && protocol.IsInternalTopic(topic.Name) {
			e.err = protocol.ErrInvalidTopicException
		}
	}
}

func resolveProduceTopic(img *metadata.Image, topic *produceTopic, byID bool) (*metadata.Topic, error) {
	t, code := findTopic(img, byID, topic.name, topic.id)
	switch {
	case t != nil:
		return t, nil
	case protocol.IsInternalTopic(topic.name):
		return nil, protocol.ErrInvalidTopicException // clients may not write to it, even before it exists
	}
	return nil, code
}

// appendInOrder appends an entry that has no error yet. The connection remembers batches that were
// refused with a retriable error, so that a producer's next batch cannot overtake the retry.
func (run *produceRun) appendInOrder(e *produceEntry, req *server.Request) {
	topic := &run.topics[e.topic]
	produced := server.ProducedBatch{Topic: topic.name, TopicID: topic.id, Partition: e.index, Records: e.records}
	if e.err == nil {
		e.options.AfterRefusal = req.Conn.FollowsRefusedBatch(produced)
		run.append(e, req)
	}
	if e.err != nil && isRetried(protocol.CodeOf(e.err)) {
		req.Conn.NoteRefusedBatch(produced)
	}
}

// isRetried reports whether a producer may send a batch's records again after an error. Besides the
// errors that franz-go lists, Java retries CONCURRENT_TRANSACTIONS and splits a batch that is too large.
func isRetried(code protocol.Error) bool {
	return code == protocol.ErrConcurrentTransactions || code == protocol.ErrMessageTooLarge || wire.IsRetriable(code)
}

// append validates one batch and appends it.
func (run *produceRun) append(e *produceEntry, req *server.Request) {
	if e.batch.IsTransactional() && !e.batch.HasProducerID() {
		run.fail(e, run.transactionError(protocol.ErrTransactionAbortable)) // no marker could end it
		return
	}
	if err := run.validate(e, req); err != nil {
		run.fail(e, err)
		return
	}
	appended, err := e.partition.AppendAsLeader(e.batch, run.acks == acksAll, e.options)
	if err != nil {
		run.fail(e, run.transactionError(err))
		return
	}
	e.appended, e.inLog, e.logStart = appended, true, appended.LogStartOffset
	e.pending = run.acks == acksAll
	if appended.Duplicate {
		// Kafka returns the timestamp of the stored batch.
		e.logAppendTime = appended.MaxTimestampMs
	}
}

// count updates the partition's traffic counters.
func (e *produceEntry) count() {
	if e.partition == nil {
		return
	}
	t := e.partition.Traffic()
	t.Add(replica.Produces, 1)
	if e.err == nil {
		if !e.appended.Duplicate {
			t.Add(replica.BytesIn, int64(len(e.batch)))
			t.Add(replica.MessagesIn, e.appended.LastOffset-e.appended.FirstOffset+1)
		}
		return
	}
	switch protocol.CodeOf(e.err) {
	case protocol.ErrUnknownTopicOrPartition, protocol.ErrNotLeaderForPartition, protocol.ErrKafkaStorageError:
	case protocol.ErrMessageTooLarge, protocol.ErrRecordListTooLarge:
		t.Add(replica.Rejected, int64(len(e.records)))
	case protocol.ErrCorruptMessage:
		if errors.Is(e.err, batch.ErrCRC) {
			t.Add(replica.BadCRC, 1)
		}
	default:
		t.Add(replica.ProducesFailed, 1)
	}
	if errors.Is(e.err, batch.ErrMagic) || errors.Is(e.err, batch.ErrOldMagic) {
		t.Add(replica.BadMagic, 1)
	}
}

// fail records an error. Kafka returns the log start offset with it, unless the log may be missing
// or the batch could not be read.
func (run *produceRun) fail(e *produceEntry, err error) {
	e.err = err
	switch protocol.CodeOf(err) {
	case protocol.ErrUnknownTopicOrPartition, protocol.ErrNotLeaderForPartition, protocol.ErrMessageTooLarge,
		protocol.ErrRecordListTooLarge, protocol.ErrCorruptMessage, protocol.ErrKafkaStorageError:
	default:
		e.logStart = e.partition.LogStartOffset()
		if protocol.IsBug(err) {
			run.h.log.Error().Err(err).Str("topic", e.partition.TopicPartition().Topic).Int32("partition", e.index).Msg("append failed")
		}
	}
}

// ready reports whether the response needs no more waiting.
func (run *produceRun) ready() bool { return !run.flushDue() && run.countPending() == 0 }

// countPending updates the entries that wait for their commit, and returns how many remain.
func (run *produceRun) countPending() int {
	waiting := 0
	for i := range run.entries {
		e := &run.entries[i]
		if !e.pending {
			continue
		}
		done, err := e.partition.Committed(e.appended)
		switch {
		case err != nil:
			e.err, e.pending = err, false
		case done:
			e.pending = false
		default:
			waiting++
		}
	}
	return waiting
}

// flushDue reports whether a sync must precede the response, whatever the value of acks
// (flush.messages).
func (run *produceRun) flushDue() bool {
	for i := range run.entries {
		if run.entries[i].inLog && run.entries[i].appended.FlushDue {
			return true
		}
	}
	return false
}

// maxExtraFlushes limits the broker's concurrent syncs beyond one per request. A file system commits
// them together, but each occupies a thread. At the limit, a request syncs its partitions in turn.
// The limit is fixed, because the disks bound the rate of syncs, and the processors do not.
const maxExtraFlushes = 64

// flush syncs the entries that require it. Concurrent requests share a sync.
func (run *produceRun) flush() {
	var others sync.WaitGroup
	for i := range run.entries {
		switch e := &run.entries[i]; {
		case !e.inLog || !e.appended.FlushDue:
		case i == len(run.entries)-1:
			run.flushEntry(e)
		default:
			select {
			case run.h.extraFlushes <- struct{}{}:
				others.Go(func() { run.flushEntry(e); <-run.h.extraFlushes })
			default:
				run.flushEntry(e)
			}
		}
	}
	others.Wait()
}

func (run *produceRun) flushEntry(e *produceEntry) {
	err := e.partition.Flush(e.appended)
	if err == nil {
		return
	}
	e.err, e.pending = err, false
	// A reassignment or a deletion may have closed the log since the append, which needs no operator.
	if !errors.Is(err, protocol.ErrNotLeaderForPartition) {
		run.h.log.Error().Err(err).Str("topic", e.partition.TopicPartition().Topic).Int32("partition", e.index).Msg("flush failed")
	}
}

// wait syncs if necessary, and parks the request until all its batches are committed or the
// deadline has passed. It runs on the connection's writer goroutine.
func (run *produceRun) wait(ctx context.Context) server.Answer {
	if run.flushDue() {
		run.flush()
	}
	w := replica.NewWaiter(len(run.entries))
	for run.countPending() > 0 {
		for i := range run.entries {
			if e := &run.entries[i]; e.pending {
				e.partition.ParkForCommit(w, e.appended)
			}
		}
		woken := w.Wait(ctx, run.deadline)
		// A controlled shutdown has just moved the leaderships. Send those errors instead of
		// closing the connection.
		if err := ctx.Err(); err != nil && run.countPending() > 0 {
			return server.Answer{Close: fmt.Errorf("wait for replicas to acknowledge a produce request: %w", err)}
		}
		if (!woken || !time.Now().Before(run.deadline)) && run.countPending() > 0 {
			run.expire()
		}
	}
	return run.respond()
}

// expire times out the pending entries. Their batches stay in the log, and may still be committed.
func (run *produceRun) expire() {
	for i := range run.entries {
		if e := &run.entries[i]; e.pending {
			e.err, e.pending = protocol.ErrRequestTimedOut, false
		}
	}
}
