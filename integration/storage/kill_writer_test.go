//go:build integration

package storage

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

// writer is an idempotent producer of numbered records with acks=all. It retries across the node's
// restarts, so a lost or duplicated record is the node's fault.
type writer struct {
	cancel context.CancelFunc
	done   chan struct{}

	mu       sync.Mutex
	acked    map[int32][]int64 // per partition: number → offset, or −1
	last     map[int32]int     // per partition: the largest number acknowledged
	producer int64
	total    int
	failed   error
}

// newWriterOf writes to some partitions of a topic, with a pause after each record.
func newWriterOf(t *testing.T, address, topic string, partitions []int32, pause time.Duration, opts ...kgo.Opt) *writer {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	w := &writer{
		cancel: cancel, done: make(chan struct{}),
		acked: make(map[int32][]int64), last: make(map[int32]int), producer: -1,
	}
	for _, p := range partitions {
		w.last[p] = -1
	}
	c := clustertest.NewClient(t, address, append([]kgo.Opt{
		kgo.DefaultProduceTopic(topic),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.StopProducerOnDataLossDetected(),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }),
		kgo.MetadataMinAge(20 * time.Millisecond),
		kgo.RecordRetries(1_000_000),
		kgo.AlwaysRetryEOF(), // else a death during its first request looks like missing SASL
	}, opts...)...)
	go func() {
		defer close(w.done)
		for i := 0; ctx.Err() == nil; i++ {
			partition := partitions[i%len(partitions)]
			seq := i / len(partitions)
			// Blocks while the buffer is full.
			c.Produce(ctx, &kgo.Record{Partition: partition, Value: fmt.Appendf(nil, "%d%*s", seq, seq%200, "")}, func(r *kgo.Record, err error) {
				w.acknowledged(r, seq, err)
			})
			time.Sleep(pause)
		}
		flush, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		if err := c.Flush(flush); err != nil {
			w.acknowledged(nil, 0, err)
		}
	}()
	t.Cleanup(func() { cancel(); <-w.done })
	return w
}

func (w *writer) acknowledged(r *kgo.Record, seq int, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case err == nil:
		acked := w.acked[r.Partition]
		for len(acked) <= seq {
			acked = append(acked, -1)
		}
		acked[seq] = r.Offset
		w.acked[r.Partition] = acked
		w.last[r.Partition] = max(w.last[r.Partition], seq)
		w.producer = r.ProducerID
		w.total++
	case !isCanceled(err) && w.failed == nil:
		w.failed = err
	}
}

func isCanceled(err error) bool { return strings.Contains(err.Error(), context.Canceled.Error()) }

func (w *writer) waitForMore(t *testing.T, n int) {
	t.Helper()
	w.mu.Lock()
	want := w.total + n
	w.mu.Unlock()
	if !check.Poll(t, patience, time.Millisecond, func() bool {
		w.mu.Lock()
		defer w.mu.Unlock()
		check.NoError(t, w.failed)
		return w.total >= want
	}) {
		t.Fatalf("%d more records were not acknowledged after %s", n, patience)
	}
}

// progress returns the producer's ID, and the number of a partition's last acknowledged record or
// -1.
func (w *writer) progress(partition int32) (producer int64, last int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.producer, w.last[partition]
}

// stop ends the writing and waits for outstanding records. It returns each number's offset by
// partition, or -1 for an unacknowledged one.
func (w *writer) stop(t *testing.T) map[int32][]int64 {
	t.Helper()
	w.cancel()
	<-w.done
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.failed != nil {
		t.Fatalf("a record failed: %v", w.failed)
	}
	return w.acked
}
