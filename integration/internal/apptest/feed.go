//go:build integration

package apptest

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

// The application's topics. The output has the name that MirrorMaker gives to a copy of the input.
const (
	InputTopic  = "input"
	OutputTopic = "source.input"
)

// Partitions is the number of partitions of each topic, and the number of input files.
// Number n goes to partition or file n % Partitions.
const Partitions = 3

// feedInterval is far below any commit interval, so that a transaction is nearly always open.
const feedInterval = 10 * time.Millisecond

// Feed writes the numbers 0, 1, 2 and so on to an application's input.
type Feed struct {
	written atomic.Int64
	// Stop returns when no more numbers will be written.
	Stop func()
}

// StartFeed calls write for each number from first on, until the feed is stopped or the test ends.
func StartFeed(t *testing.T, first int, write func(n int) error) *Feed {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	f := &Feed{Stop: func() { cancel(); running.Wait() }}
	f.written.Store(int64(first))
	running.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(feedInterval) {
			if err := write(f.Count()); err != nil {
				t.Errorf("write input %d: %v", f.Count(), err)
				return
			}
			f.written.Add(1)
		}
	})
	t.Cleanup(f.Stop)
	return f
}

// FinishedFeed stands for count numbers that the test has written itself.
func FinishedFeed(count int) *Feed {
	f := &Feed{Stop: func() {}}
	f.written.Store(int64(count))
	return f
}

// Count returns how many numbers have been written.
func (f *Feed) Count() int { return int(f.written.Load()) }

// InputRecord returns the record of a number.
func InputRecord(n int) *kgo.Record {
	return &kgo.Record{Topic: InputTopic, Partition: int32(n % Partitions), Value: []byte(strconv.Itoa(n))}
}

// FeedTopic creates the input topic and feeds it with an idempotent producer.
func FeedTopic(w *harness.World) *Feed {
	w.T.Helper()
	w.Create(InputTopic, Partitions)
	producer := w.NewClient(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1))
	ctx := w.T.Context()
	return StartFeed(w.T, 0, func(n int) error {
		producer.Produce(ctx, InputRecord(n), func(_ *kgo.Record, err error) {
			if err != nil && ctx.Err() == nil {
				w.T.Errorf("produce input %d: %v", n, err)
			}
		})
		return nil
	})
}

// FeedFiles creates the files and appends a line for each number.
func FeedFiles(t *testing.T, paths [Partitions]string) *Feed {
	t.Helper()
	var files [Partitions]*os.File
	for i, path := range paths {
		file, err := os.Create(path)
		check.NoError(t, err)
		t.Cleanup(func() { file.Close() })
		files[i] = file
	}
	return StartFeed(t, 0, func(n int) error {
		_, err := fmt.Fprintln(files[n%Partitions], n)
		return err
	})
}
