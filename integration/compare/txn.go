package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/klamm/klamm/internal/base/wait"
)

const txnAbout = `Runs transactional producers in a closed loop against a fresh topic on each target in turn, in
rounds. A transaction writes one batch to each of several partitions, waits for the
acknowledgements and commits. A read_committed consumer waits at the tail: "visible" counts from
the start of the commit until it has the batches of all partitions. The run fails if a record is
visible before its commit, twice, or never.`

// txnNumberLen is the size of the number at the start of a transaction's first record.
const txnNumberLen = 8

// txnLoad describes the transactions of a run.
type txnLoad struct {
	producers, partitions, replication int
	touched                            int // partitions of one transaction
	records, record                    int // records of a batch, and their size
	rate                               int // transactions a second of all producers; 0: as many as they can
	timeout                            time.Duration
}

func runTxn(args []string) error {
	fs := flagSet("txn", txnAbout)
	var c common
	c.add(fs)
	var l txnLoad
	record := size(100)
	producers := fs.String("producers", "1,10,100", "numbers of producers, one case each")
	fs.IntVar(&l.partitions, "partitions", 6, "partitions of the topic")
	fs.IntVar(&l.touched, "txn-partitions", 3, "partitions that a transaction writes to")
	fs.IntVar(&l.records, "records", 2, "records that a transaction writes to each of its partitions")
	fs.Var(&record, "record", "record value size")
	fs.IntVar(&l.replication, "replication", 3, "replication factor")
	duration := fs.Duration("duration", 8*time.Second, "length of a run")
	warmup := fs.Duration("warmup", 10*time.Second, "length of the unmeasured run of each target and case")
	if err := parse(fs, args); err != nil {
		return err
	}
	l.record, l.timeout = int(record), c.timeout
	counts, err := parseCounts(*producers)
	switch {
	case err != nil:
		return fmt.Errorf("-producers: %w", err)
	case l.touched < 1 || l.touched > l.partitions:
		return fmt.Errorf("-txn-partitions %d: want 1 to -partitions, which is %d", l.touched, l.partitions)
	case l.records < 1 || l.record < txnNumberLen:
		return fmt.Errorf("-records %d -record %s: want at least one record of %d bytes", l.records, &record, txnNumberLen)
	}
	if err := c.targets.resolve(); err != nil {
		return err
	}
	rep := newReport()
	for _, l.producers = range counts {
		name := fmt.Sprintf("txn producers=%d partitions=%d records=%d record=%s replication=%d", l.producers, l.touched, l.records, &record, l.replication)
		if err := alternate(rep, name, &c, *warmup, *duration, l.run); err != nil {
			return rep.finish(c.json, err)
		}
	}
	return rep.finish(c.json, nil)
}

// parseCounts parses a comma-separated list of positive numbers.
func parseCounts(text string) (counts []int, err error) {
	for word := range strings.SplitSeq(text, ",") {
		n, err := strconv.Atoi(word)
		if err != nil || n < 1 {
			return nil, fmt.Errorf("%q is not a positive number", word)
		}
		counts = append(counts, n)
	}
	return counts, nil
}

func (l txnLoad) run(tg *target, duration time.Duration) (figures []metric, err error) {
	if err := requireTxnVersion2(tg.boot, l.timeout); err != nil {
		return nil, err
	}
	t, remove, err := makeTopic(tg, l.partitions, l.replication, l.timeout)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, remove()) }()
	clients := make([]*txnClient, l.producers)
	g := new(errgroup.Group)
	for i := range clients {
		c := newTxnClient(javaClient(tg, t, l.timeout))
		defer c.close()
		clients[i] = c
		g.Go(func() error { return c.init(fmt.Sprintf("%s-%d", t.name, i)) })
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	fs, err := fetchers(t, 1, 1<<20, 500*time.Millisecond, l.timeout)
	if err != nil {
		return nil, err
	}
	defer closeAll(fs)
	return l.measure(tg, clients, fs, duration)
}

func (l txnLoad) measure(tg *target, clients []*txnClient, fs []*fetcher, duration time.Duration) ([]metric, error) {
	commits := newCommitTracker(l.touched)
	ctx, stopConsumers := context.WithCancel(context.Background())
	consumers, ctx := errgroup.WithContext(ctx)
	for _, f := range fs {
		consumers.Go(func() error { return commits.consume(ctx, f) })
	}
	m := startMeter(tg.pids)
	producing, cancel := context.WithTimeout(ctx, duration)
	defer cancel()
	producers := new(errgroup.Group)
	for i, c := range clients {
		c.retries = 0
		producers.Go(func() error { return l.transact(producing, c, i, commits) })
	}
	err := producers.Wait()
	u, meterErr := m.stop()
	if err == nil {
		err = commits.awaitVisible(ctx, l.timeout)
	}
	stopConsumers()
	if err = errors.Join(err, meterErr, consumers.Wait(), commits.err); err != nil {
		return nil, err
	}
	var retries int64
	for _, c := range clients {
		retries += c.retries
	}
	n := float64(commits.visible.n)
	return slices.Concat(
		[]metric{{"transactions/s", n / u.wall.Seconds()}},
		latencies("visible", &commits.visible), latencies("commit", &commits.acked),
		[]metric{{"server CPU ms each", ms(u.server) / n}, {"client retries each", float64(retries) / n}},
		u.common(),
	), nil
}

// transact runs producer i's transactions until ctx ends. With a rate, the producers take turns.
func (l txnLoad) transact(ctx context.Context, c *txnClient, i int, commits *commitTracker) error {
	values := make([][]byte, l.records)
	for k := range values {
		values[k] = make([]byte, l.record)
	}
	partitions := make([]int32, l.touched)
	for n, start := 0, time.Now(); n == 0 || ctx.Err() == nil; n++ {
		if l.rate > 0 && !wait.Sleep(ctx, time.Until(start.Add(time.Duration(n*l.producers+i)*time.Second/time.Duration(l.rate)))) {
			return nil
		}
		number := uint64(i)<<32 | uint64(n)
		binary.BigEndian.PutUint64(values[0], number)
		for k := range partitions {
			partitions[k] = int32((i + n + k) % l.partitions)
		}
		if err := c.write(partitions, values); err != nil {
			return err
		}
		began := commits.begin(number)
		if err := c.commit(); err != nil {
			return err
		}
		commits.acknowledge(began)
	}
	return nil
}

// commitTracker follows each transaction from the start of its commit until a
// consumer has all its batches.
type commitTracker struct {
	batches int // of one transaction

	mu             sync.Mutex
	pending        map[uint64]pendingCommit // by transaction number
	acked, visible histogram
	err            error
}

type pendingCommit struct {
	began  time.Time
	unseen int // batches
}

func newCommitTracker(batches int) *commitTracker {
	return &commitTracker{batches: batches, pending: map[uint64]pendingCommit{}}
}

// begin records that a commit starts now.
func (t *commitTracker) begin(number uint64) time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	t.pending[number] = pendingCommit{now, t.batches}
	return now
}

func (t *commitTracker) acknowledge(began time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.acked.add(time.Since(began))
}

// see records that a consumer has one batch of a transaction.
func (t *commitTracker) see(number uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p, ok := t.pending[number]
	switch p.unseen--; {
	case !ok:
		t.err = fmt.Errorf("transaction %d of producer %d was visible before its commit, or twice", uint32(number), number>>32)
	case p.unseen > 0:
		t.pending[number] = p
	default:
		delete(t.pending, number)
		t.visible.add(time.Since(p.began))
	}
}

// consume reads the fetcher's partitions with read_committed until ctx ends.
func (t *commitTracker) consume(ctx context.Context, f *fetcher) error {
	f.readCommitted = true
	f.onBatch = func(_ int32, _ int64, batch []byte) {
		if !isMarker(batch) {
			t.see(binary.BigEndian.Uint64(recordValues(batch)[0]))
		}
	}
	partitions := slices.Sorted(maps.Keys(f.offsets))
	for ctx.Err() == nil {
		if err := f.fetch(partitions...); err != nil {
			return err
		}
	}
	return nil
}

// awaitVisible waits until the consumers have all transactions whose commit began.
func (t *commitTracker) awaitVisible(ctx context.Context, timeout time.Duration) error {
	for end := time.Now().Add(timeout); ; time.Sleep(5 * time.Millisecond) {
		t.mu.Lock()
		n := len(t.pending)
		t.mu.Unlock()
		if n == 0 {
			return nil
		}
		if ctx.Err() != nil || time.Now().After(end) {
			return fmt.Errorf("%d committed transactions did not become visible", n)
		}
	}
}
