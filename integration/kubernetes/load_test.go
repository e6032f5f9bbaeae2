//go:build integration

package kubernetes

import (
	"context"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/kubetest"
	"github.com/klamm/klamm/internal/base/wait"
)

const (
	service    = "klamm." + kubetest.Namespace + ".svc.cluster.local:9092"
	topic      = "orders"
	partitions = 6
)

// load writes to every partition with acks=all, and reads the records in a consumer group. Apart
// from the partitioner and DNS, the clients have their defaults.
type load struct {
	r        *release
	opts     []kgo.Opt
	producer *kgo.Client
	stop     func()

	mu              sync.Mutex
	acked, consumed map[string]int
	slowest         time.Duration // of the acknowledgements since the last step
}

// startLoad creates the topic through a pod, and starts the clients.
func (r *release) startLoad(opts ...kgo.Opt) *load {
	r.t.Helper()
	r.klamm("topic", "create", topic, "-p", fmt.Sprint(partitions))
	return r.attachLoad(opts...)
}

func (r *release) attachLoad(opts ...kgo.Opt) *load {
	l := &load{r: r, opts: opts, acked: make(map[string]int), consumed: make(map[string]int)}
	log, err := os.Create(r.t.ArtifactDir() + "/producer.log")
	check.NoError(r.t, err)
	r.t.Cleanup(func() { log.Close() })
	stamp := func() string { return time.Now().Format(time.StampMilli) + " " }
	l.producer = l.client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.WithLogger(kgo.BasicLogger(log, kgo.LogLevelDebug, stamp)))
	consumer := l.client(kgo.ConsumeTopics(topic), kgo.ConsumerGroup("billing"))
	ctx, cancel := context.WithCancel(r.t.Context())
	var producing, consuming sync.WaitGroup
	l.stop = func() { cancel(); producing.Wait() }
	r.t.Cleanup(func() { l.stop(); consuming.Wait() })
	producing.Go(func() {
		for n := 0; wait.Sleep(ctx, 20*time.Millisecond); n++ {
			l.produce(n)
		}
	})
	consuming.Go(func() {
		for r.t.Context().Err() == nil {
			consumer.PollFetches(r.t.Context()).EachRecord(func(record *kgo.Record) {
				l.mu.Lock()
				defer l.mu.Unlock()
				l.consumed[string(record.Value)]++
			})
		}
	})
	l.step("start", func() {})
	return l
}

func (l *load) client(opts ...kgo.Opt) *kgo.Client { return l.r.client(slices.Concat(l.opts, opts)...) }

func (r *release) client(opts ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(service), kgo.Dialer(kubetest.Dialer.DialContext), kgo.AlwaysRetryEOF()}, opts...)...)
	check.NoError(r.t, err)
	r.t.Cleanup(client.Close)
	return client
}

func (l *load) produce(n int) {
	t, sent := l.r.t, time.Now()
	record := &kgo.Record{Topic: topic, Partition: int32(n % partitions), Value: fmt.Append(nil, n)}
	l.producer.Produce(t.Context(), record, func(_ *kgo.Record, err error) {
		l.mu.Lock()
		defer l.mu.Unlock()
		if err == nil {
			l.acked[string(record.Value)]++
			l.slowest = max(l.slowest, time.Since(sent))
		} else if t.Context().Err() == nil {
			t.Errorf("record %d: %v", n, err)
		}
	})
}

func (l *load) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.acked)
}

// awaitWrites waits until all partitions accept writes.
func (l *load) awaitWrites() {
	l.r.t.Helper()
	want := l.count() + 5*partitions
	l.r.await("acknowledged writes", func() bool { return l.count() >= want && l.producer.BufferedProduceRecords() < partitions })
}

// step runs a change, waits until writes succeed, and logs the longest wait for an acknowledgement.
func (l *load) step(name string, change func()) {
	l.r.t.Helper()
	began := time.Now()
	change()
	l.awaitWrites()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.r.t.Logf("%s: took %v; writes paused for at most %v", name, time.Since(began).Round(time.Second), l.slowest.Round(time.Millisecond))
	l.slowest = 0
}

// finish stops the producer. The group must have consumed every acknowledged record, and the topic
// must still hold each exactly once.
func (l *load) finish() {
	t := l.r.t
	t.Helper()
	l.stop()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	check.NoError(t, l.producer.Flush(ctx))
	l.r.await("the group to consume all records", func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		return len(l.consumed) >= len(l.acked)
	})
	stored := make(map[string]int)
	for reader := l.client(kgo.ConsumeTopics(topic)); len(stored) < l.count() && ctx.Err() == nil; {
		reader.PollFetches(ctx).EachRecord(func(record *kgo.Record) { stored[string(record.Value)]++ })
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for value := range l.acked {
		if stored[value] != 1 || l.consumed[value] == 0 {
			t.Fatalf("record %s is stored %d times, and was consumed %d times", value, stored[value], l.consumed[value])
		}
	}
	t.Logf("all %d acknowledged records were consumed, and are stored once", len(l.acked))
}
