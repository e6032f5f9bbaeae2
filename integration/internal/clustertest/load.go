//go:build integration

package clustertest

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
)

// LoadConfig describes producers that write distinct values with acks=all until they are stopped.
type LoadConfig struct {
	Producers int           // 0 means 1
	Sync      bool          // each record waits for the acknowledgement of the one before
	Pause     time.Duration // between two bursts
	Burst     int           // records; 0 means 1
	Padding   int           // bytes that are added to each value
	Options   []kgo.Opt
}

// Load is the running producers. A record that fails also fails the test.
type Load struct {
	w     *harness.World
	topic string
	stop  func()

	mu    sync.Mutex
	acked []string
	last  time.Time     // of the latest acknowledgement
	gap   time.Duration // the longest time without an acknowledgement, since TakeGap
}

// StartLoad starts producers, which stop with the test at the latest.
func StartLoad(w *harness.World, topic string, config LoadConfig) *Load {
	w.T.Helper()
	t := w.T
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	l := &Load{w: w, topic: topic, last: time.Now(), stop: func() { cancel(); running.Wait() }}
	for id := range max(config.Producers, 1) {
		client, patience := w.NewClient(config.Options...), w.Patience
		flush := func() {
			flushing, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			if err := client.Flush(flushing); err != nil && t.Context().Err() == nil {
				t.Errorf("%d records were not acknowledged: %v", client.BufferedProduceRecords(), err)
			}
		}
		running.Go(func() {
			for n := 1; ctx.Err() == nil && !t.Failed(); n++ {
				value := fmt.Sprintf("%d-%07d%s", id, n, strings.Repeat("x", config.Padding))
				client.Produce(t.Context(), &kgo.Record{Topic: topic, Value: []byte(value)}, func(_ *kgo.Record, err error) {
					if err == nil {
						l.acknowledge(value)
					} else if t.Context().Err() == nil {
						t.Errorf("produce %.20s: %v", value, err)
					}
				})
				if config.Sync {
					flush()
				}
				if n%max(config.Burst, 1) == 0 {
					time.Sleep(config.Pause)
				}
			}
			flush()
		})
	}
	t.Cleanup(l.stop)
	return l
}

func (l *Load) acknowledge(value string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.acked = append(l.acked, value)
	l.gap, l.last = max(l.gap, time.Since(l.last)), time.Now()
}

// Count returns the number of acknowledged records.
func (l *Load) Count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.acked)
}

// AwaitMore waits until count more records are acknowledged. It stops a test that has failed.
func (l *Load) AwaitMore(count int) {
	l.w.T.Helper()
	want := l.Count() + count
	l.w.Await(fmt.Sprint(count, " more acknowledged records"), func() bool {
		if l.w.T.Failed() {
			l.w.T.FailNow()
		}
		return l.Count() >= want
	})
}

// TakeGap returns the longest time without an acknowledgement since the last call.
func (l *Load) TakeGap() (gap time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	gap, l.gap = l.gap, 0
	return gap
}

// Stop waits for the outstanding acknowledgements, and returns all acknowledged values.
func (l *Load) Stop() []string {
	l.stop()
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.acked
}

// MustHaveEachOnce stops the load, and fails the test unless the topic holds exactly the
// acknowledged records, each once.
func (l *Load) MustHaveEachOnce() {
	t := l.w.T
	t.Helper()
	acked := slices.Sorted(slices.Values(l.Stop()))
	got := l.w.Consume(l.topic, int(l.w.Count(l.topic)))
	t.Logf("%s has %d records, and %d were acknowledged", l.topic, len(got), len(acked))
	for i := range max(len(got), len(acked)) {
		if a, b := got[i:min(i+1, len(got))], acked[i:min(i+1, len(acked))]; !slices.Equal(a, b) {
			t.Errorf("in sorted order, record %d of %s is %.20q, want %.20q", i, l.topic, a, b)
			return
		}
	}
}
