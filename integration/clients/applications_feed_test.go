//go:build integration

package clients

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

// pipelinePartitions is the number of partitions of each topic, and the number of input files.
// Number n goes to partition or file n % partitions.
const pipelinePartitions = 3

// feedInterval is far below any commit interval, so that a transaction is nearly always open.
const feedInterval = 10 * time.Millisecond

// feed writes the numbers 0, 1, 2 and so on to an application's input.
type feed struct {
	written atomic.Int64
	// stop returns when no more numbers will be written.
	stop func()
}

func startFeed(t *testing.T, first int, write func(n int) error) *feed {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	f := &feed{stop: func() { cancel(); running.Wait() }}
	f.written.Store(int64(first))
	running.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(feedInterval) {
			if err := write(f.count()); err != nil {
				t.Errorf("write input %d: %v", f.count(), err)
				return
			}
			f.written.Add(1)
		}
	})
	t.Cleanup(f.stop)
	return f
}

// count returns how many numbers have been written.
func (f *feed) count() int { return int(f.written.Load()) }

func inputRecord(n int) *kgo.Record {
	return &kgo.Record{Topic: inputTopic, Partition: int32(n % pipelinePartitions), Value: []byte(strconv.Itoa(n))}
}

// feedTopic creates the input topic and feeds it with an idempotent producer.
func feedTopic(w *harness.World) *feed {
	w.T.Helper()
	w.Create(inputTopic, pipelinePartitions)
	producer := w.NewClient(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1))
	ctx := w.T.Context()
	return startFeed(w.T, 0, func(n int) error {
		producer.Produce(ctx, inputRecord(n), func(_ *kgo.Record, err error) {
			if err != nil && ctx.Err() == nil {
				w.T.Errorf("produce input %d: %v", n, err)
			}
		})
		return nil
	})
}

// feedFiles creates the files and appends a line for each number.
func feedFiles(t *testing.T, paths [pipelinePartitions]string) *feed {
	t.Helper()
	var files [pipelinePartitions]*os.File
	for i, path := range paths {
		file, err := os.Create(path)
		check.NoError(t, err)
		t.Cleanup(func() { file.Close() })
		files[i] = file
	}
	return startFeed(t, 0, func(n int) error {
		_, err := fmt.Fprintln(files[n%pipelinePartitions], n)
		return err
	})
}
