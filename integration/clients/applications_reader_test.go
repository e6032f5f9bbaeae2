//go:build integration

package clients

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
)

// result is a committed output record. Its value is an input number, which the counting
// applications follow with a space and a count.
type result struct {
	partition int32
	offset    int64
	key       string
	number    int
	count     int
}

func parseResult(record *kgo.Record) (r result, err error) {
	r = result{partition: record.Partition, offset: record.Offset, key: string(record.Key)}
	number, count, counted := strings.Cut(string(record.Value), " ")
	if r.number, err = strconv.Atoi(number); err == nil && counted {
		r.count, err = strconv.Atoi(count)
	}
	return r, err
}

// offsets holds an offset for each partition of the output.
type offsets [pipelinePartitions]int64

// progress is how far a reader has come.
type progress struct {
	position     offsets // the next offset to read
	firstMissing int     // the lowest number without a result
	aborted      int64   // records that the reader has skipped
}

// reader follows the output topic with the isolation level read_committed.
type reader struct {
	mu       sync.Mutex
	progress progress
	seen     map[int]bool
	results  []result // in offset order within each partition
}

// startReader reads from the start of the output until the test ends.
func startReader(w *harness.World, topic string) *reader {
	w.T.Helper()
	client := w.NewClient(kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	r := &reader{seen: make(map[int]bool)}
	var running sync.WaitGroup
	running.Go(func() { r.run(w.T.Context(), w, client) })
	w.T.Cleanup(running.Wait)
	return r
}

func (r *reader) run(ctx context.Context, w *harness.World, client *kgo.Client) {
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

func (r *reader) add(record *kgo.Record) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	// The output is not compacted and the client keeps markers, so each gap is aborted records.
	r.progress.aborted += record.Offset - r.progress.position[record.Partition]
	r.progress.position[record.Partition] = record.Offset + 1
	if record.Attrs.IsControl() {
		return nil
	}
	result, err := parseResult(record)
	if err != nil {
		return err
	}
	r.results = append(r.results, result)
	r.seen[result.number] = true
	for r.seen[r.progress.firstMissing] {
		r.progress.firstMissing++
	}
	return nil
}

func (r *reader) current() progress {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.progress
}

func (r *reader) all() []result {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.results)
}
