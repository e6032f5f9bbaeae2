//go:build integration

package apptest

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
)

// Result is a committed output record. Its value is an input number, which the counting
// applications follow with a space and a count.
type Result struct {
	Partition int32
	Offset    int64
	Key       string
	Number    int
	Count     int
}

func parseResult(record *kgo.Record) (r Result, err error) {
	r = Result{Partition: record.Partition, Offset: record.Offset, Key: string(record.Key)}
	number, count, counted := strings.Cut(string(record.Value), " ")
	if r.Number, err = strconv.Atoi(number); err == nil && counted {
		r.Count, err = strconv.Atoi(count)
	}
	return r, err
}

// Offsets holds an offset for each partition of the output.
type Offsets [Partitions]int64

// Progress is how far a reader has come.
type Progress struct {
	Position     Offsets // the next offset to read
	FirstMissing int     // the lowest number without a result
	Aborted      int64   // records that the reader has skipped
}

// Reader follows the output topic with the isolation level read_committed.
type Reader struct {
	mu       sync.Mutex
	progress Progress
	seen     map[int]bool
	results  []Result // in offset order within each partition
}

// StartReader reads from the start of the output until the test ends.
func StartReader(w *harness.World, topic string) *Reader {
	w.T.Helper()
	client := w.NewClient(kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	r := &Reader{seen: make(map[int]bool)}
	var running sync.WaitGroup
	running.Go(func() { r.run(w.T.Context(), w, client) })
	w.T.Cleanup(running.Wait)
	return r
}

func (r *Reader) run(ctx context.Context, w *harness.World, client *kgo.Client) {
	for {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			return
		}
		fetches.EachError(func(topic string, partition int32, err error) {
			w.T.Errorf("read %s-%d: %v", topic, partition, err)
		})
		fetches.EachRecord(func(record *kgo.Record) {
			if err := r.add(record); err != nil {
				w.T.Errorf("offset %d of %s-%d: %v", record.Offset, record.Topic, record.Partition, err)
			}
		})
	}
}

func (r *Reader) add(record *kgo.Record) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	// The output is not compacted and the client keeps markers, so each gap is aborted records.
	r.progress.Aborted += record.Offset - r.progress.Position[record.Partition]
	r.progress.Position[record.Partition] = record.Offset + 1
	if record.Attrs.IsControl() {
		return nil
	}
	result, err := parseResult(record)
	if err != nil {
		return err
	}
	r.results = append(r.results, result)
	r.seen[result.Number] = true
	for r.seen[r.progress.FirstMissing] {
		r.progress.FirstMissing++
	}
	return nil
}

// Current returns the progress so far.
func (r *Reader) Current() Progress {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.progress
}

// All returns the results so far.
func (r *Reader) All() []Result {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.results)
}
