//go:build integration

package nemesis

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/klamm/klamm/integration/nemesis/history"
)

const (
	inputTopic    = "txn-input"
	outputTopic   = "txn-output"
	txnPartitions = 3
	copierGroup   = "copier"
	txnTimeout    = 4 * time.Second
	// txnPatience limits a client's work on one transaction.
	txnPatience = 40 * time.Second
)

// txnClient describes a transactional client and its successors, which share its ID.
type txnClient struct {
	id      string
	version int        // of the transaction protocol: 1 or 2
	late    []kmsg.Key // APIs whose requests may be late
}

// txnLoad is the transactional load: producers write to inputTopic, the members of a
// group copy that to outputTopic, and a read_committed consumer follows both topics.
type txnLoad struct {
	w                            *world
	late                         *lateRequests
	ids                          []string // transactional IDs
	producers, copiers, consumer clients
	follower                     *committedReader

	mu       sync.Mutex
	commits  map[string]int // by transactional ID
	failures map[string]int // by step and error
}

func (w *world) startTxnLoad(late *lateRequests, producers, copiers []txnClient) *txnLoad {
	w.T.Helper()
	w.txnHistory = history.NewRecorder()
	for _, name := range []string{inputTopic, outputTopic} {
		w.CreateOn(name, []int32{1, 2, 3}, []int32{2, 3, 1}, []int32{3, 1, 2})
		w.SetTopicConfigs(name, "min.insync.replicas=2")
	}
	l := &txnLoad{w: w, late: late, commits: map[string]int{}, failures: map[string]int{}}
	w.T.Cleanup(late.stop)
	l.follower = w.newCommittedReader(history.Read)
	for _, c := range []*clients{&l.consumer, &l.copiers, &l.producers} {
		c.ctx, c.stop = context.WithCancel(context.Background())
		w.T.Cleanup(c.end)
	}
	l.consumer.running.Go(func() {
		for l.consumer.ctx.Err() == nil {
			l.follower.poll(l.consumer.ctx)
		}
	})
	for i, c := range slices.Concat(producers, copiers) {
		l.ids = append(l.ids, c.id)
		worker := &txnWorker{txnClient: c, load: l, rand: rand.New(rand.NewPCG(w.seed, uint64(i)))}
		if i < len(producers) {
			l.producers.running.Go(func() { worker.produce(l.producers.ctx) })
		} else {
			l.copiers.running.Go(func() { worker.copy(l.copiers.ctx) })
		}
	}
	return l
}

// committed returns the number of acknowledged commits by transactional ID.
func (l *txnLoad) committed() map[string]int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.commits)
}

// txnWorker runs the clients of one transactional ID, one after the other.
type txnWorker struct {
	txnClient
	load *txnLoad
	rand *rand.Rand

	number, records int // of the current transaction, and its records so far
}

func (t *txnWorker) options() []kgo.Opt {
	opts := []kgo.Opt{
		kgo.SeedBrokers(t.load.w.Bootstrap()...), kgo.Dialer(t.load.late.dialer(t.late...)), kgo.AlwaysRetryEOF(),
		kgo.TransactionalID(t.id), kgo.TransactionTimeout(txnTimeout), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(0), kgo.ProduceRequestTimeout(2 * time.Second), kgo.RequestTimeoutOverhead(2 * time.Second),
		kgo.MetadataMinAge(100 * time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return 50 * time.Millisecond }),
	}
	if t.version == 1 {
		opts = append(opts, kgo.MaxVersions(kversion.V3_7_0()))
	}
	return opts
}

// failed counts the error of a step, if there is one. Faults explain most errors, but
// not those that mean a bug in the broker or a gap in the producer's sequence.
func (t *txnWorker) failed(step string, err error) bool {
	if err == nil {
		return false
	}
	l := t.load
	l.w.txnHistory.Add(history.Event{Kind: history.Unknown, Client: t.id, Txn: t.name(), Partition: -1, Note: step + ": " + err.Error()})
	if code, ok := errors.AsType[*kerr.Error](err); ok {
		if code == kerr.UnknownServerError || code == kerr.OutOfOrderSequenceNumber {
			l.w.T.Errorf("%s: %s: %v", t.name(), step, err)
		}
		err = errors.New(code.Message)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.failures[fmt.Sprintf("version %d, %s: %v", t.version, step, err)]++
	return true
}

// name is that of the current transaction.
func (t *txnWorker) name() string { return fmt.Sprintf("%s-%06d", t.id, t.number) }

// record returns the next record of the current transaction, and adds it to the history.
func (t *txnWorker) record(topic string, partition int32, source string) *kgo.Record {
	t.records++
	value := fmt.Sprintf("%s/%d", t.name(), t.records)
	t.load.w.txnHistory.Add(history.Event{
		Kind: history.Send, Client: t.id, Txn: t.name(), Topic: topic, Partition: partition, Offset: -1, Value: value, Source: source,
	})
	return &kgo.Record{Topic: topic, Partition: partition, Value: []byte(value)}
}

// note adds a Commit or Committed event of the current transaction to the history.
func (t *txnWorker) note(kind history.Kind) {
	l := t.load
	l.w.txnHistory.Add(history.Event{Kind: kind, Client: t.id, Txn: t.name(), Partition: -1})
	if kind == history.Committed {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.commits[t.id]++
	}
}

// think lets a moment pass within a transaction. One pause in 400 is long, and half
// of those outlast the transaction's timeout.
func (t *txnWorker) think() {
	limit := 30 * time.Millisecond
	if t.rand.IntN(400) == 0 {
		limit = 2 * txnTimeout
	}
	time.Sleep(time.Duration(t.rand.Int64N(int64(limit))))
}

// produce runs transactions until ctx ends, and leaves the last one open. It replaces
// its client after any error, as an application does.
func (t *txnWorker) produce(ctx context.Context) {
	for ctx.Err() == nil {
		client, err := kgo.NewClient(t.options()...)
		if err != nil {
			t.load.w.T.Error(err)
			return
		}
		for t.transact(ctx, client) {
		}
		client.Close()
		t.think()
	}
}

// transact runs one transaction, and reports whether the client can run another.
func (t *txnWorker) transact(running context.Context, client *kgo.Client) bool {
	ctx, cancel := context.WithTimeout(context.Background(), txnPatience)
	defer cancel()
	t.number, t.records = t.number+1, 0
	if t.failed("begin", client.BeginTransaction()) {
		return false
	}
	for _, partition := range t.rand.Perm(txnPartitions)[:2+t.rand.IntN(txnPartitions-1)] {
		for range 1 + t.rand.IntN(4)/3 { // a second batch needs no verification
			if t.failed("produce", client.ProduceSync(ctx, t.record(inputTopic, int32(partition), "")).FirstErr()) {
				return false
			}
			t.think()
		}
	}
	switch fate := t.rand.IntN(100); {
	case running.Err() != nil, fate == 0: // the producer crashes
		return false
	case fate == 1:
		t.continueAsZombie(ctx, client)
		return false
	case fate < 30:
		return !t.failed("abort", client.EndTransaction(ctx, kgo.TryAbort))
	}
	t.note(history.Commit)
	if t.failed("commit", client.EndTransaction(ctx, kgo.TryCommit)) {
		return false
	}
	t.note(history.Committed)
	return true
}

// continueAsZombie starts a successor, and then tries to finish the open transaction.
// The history has no Commit for it, so its records must never be visible.
func (t *txnWorker) continueAsZombie(ctx context.Context, zombie *kgo.Client) {
	successor, err := kgo.NewClient(t.options()...)
	if err != nil {
		t.load.w.T.Error(err)
		return
	}
	defer successor.Close()
	if _, _, err := successor.ProducerID(ctx); t.failed("fence", err) {
		return
	}
	if t.rand.IntN(2) == 0 {
		t.failed("produce as a zombie", zombie.ProduceSync(ctx, t.record(inputTopic, t.rand.Int32N(txnPartitions), "")).FirstErr())
	}
	if !t.failed("commit as a zombie", zombie.EndTransaction(ctx, kgo.TryCommit)) {
		t.load.w.T.Errorf("%s: a fenced producer's commit was acknowledged", t.name())
	}
}

// copy consumes inputTopic as a group member until ctx ends, and commits its offsets in
// the transactions that write the copies.
func (t *txnWorker) copy(ctx context.Context) {
	for ctx.Err() == nil {
		session, err := kgo.NewGroupTransactSession(append(t.options(),
			kgo.ConsumerGroup(copierGroup), kgo.ConsumeTopics(inputTopic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
			kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(100*time.Millisecond),
			kgo.SessionTimeout(6*time.Second), kgo.HeartbeatInterval(500*time.Millisecond), kgo.RebalanceTimeout(10*time.Second),
		)...)
		if err != nil {
			t.load.w.T.Error(err)
			return
		}
		for ctx.Err() == nil && t.copyRecords(session, session.PollFetches(ctx).Records()) {
		}
		session.Close()
		t.think()
	}
}

// copyRecords runs one transaction, and reports whether the session can run another.
func (t *txnWorker) copyRecords(session *kgo.GroupTransactSession, records []*kgo.Record) bool {
	if len(records) == 0 {
		return true
	}
	ctx, cancel := context.WithTimeout(context.Background(), txnPatience)
	defer cancel()
	t.number, t.records = t.number+1, 0
	if t.failed("begin", session.Begin()) {
		return false
	}
	var copies []*kgo.Record
	for _, r := range records {
		copies = append(copies, t.record(outputTopic, t.rand.Int32N(txnPartitions), string(r.Value)))
	}
	if t.failed("copy", session.ProduceSync(ctx, copies...).FirstErr()) {
		return false
	}
	t.think()
	end := kgo.TryAbort
	if t.rand.IntN(10) > 0 {
		end = kgo.TryCommit
		t.note(history.Commit)
	}
	committed, err := session.End(ctx, end)
	if committed {
		t.note(history.Committed)
	}
	return !t.failed("end copy", err)
}

// committedReader reads both topics from their start with read_committed.
type committedReader struct {
	w      *world
	kind   history.Kind
	client *kgo.Client

	mu      sync.Mutex
	next    txnOffsets
	records map[string]int // by topic
}

// txnOffsets holds an offset for each partition of the two topics.
type txnOffsets map[txnPartition]int64

type txnPartition struct {
	topic     string
	partition int32
}

// reach reports whether every offset is at least the corresponding one of ends.
func (o txnOffsets) reach(ends txnOffsets) bool {
	for p, end := range ends {
		if o[p] < end {
			return false
		}
	}
	return true
}

func (w *world) newCommittedReader(kind history.Kind) *committedReader {
	return &committedReader{w: w, kind: kind, next: txnOffsets{}, records: map[string]int{}, client: w.NewClient(
		kgo.ConsumeTopics(inputTopic, outputTopic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(), kgo.FetchMaxWait(100*time.Millisecond),
	)}
}

func (r *committedReader) poll(ctx context.Context) {
	fetches := r.client.PollFetches(ctx)
	r.mu.Lock()
	defer r.mu.Unlock()
	fetches.EachRecord(func(record *kgo.Record) {
		r.next[txnPartition{record.Topic, record.Partition}] = record.Offset + 1
		if !record.Attrs.IsControl() {
			r.records[record.Topic]++
			r.w.txnHistory.Add(history.Event{
				Kind: r.kind, Client: "reader", Topic: record.Topic, Partition: record.Partition, Offset: record.Offset, Value: string(record.Value),
			})
		}
	})
}

func (r *committedReader) reached(ends txnOffsets) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.next.reach(ends)
}

// copiesOutstanding returns how many more records it has read of the input than of the output.
func (r *committedReader) copiesOutstanding() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.records[inputTopic] - r.records[outputTopic]
}
