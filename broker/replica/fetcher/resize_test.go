package fetcher

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/replica"
)

// After a resize, exactly one fetcher has each partition.
func TestResize(t *testing.T) {
	run(t, 20, func(w *world) {
		all := partitions(w.fetch(t))
		wantFetchers := func(fetchers int) {
			t.Helper()
			synctest.Wait()
			w.pool.mu.Lock()
			defer w.pool.mu.Unlock()
			var got []int32
			for _, f := range w.pool.fetchers {
				for k := range f.entries {
					got = append(got, k.partition)
				}
			}
			slices.Sort(got)
			if len(w.pool.fetchers) != fetchers || !slices.Equal(got, all) {
				t.Fatalf("%d fetchers have %v, want %d and %v", len(w.pool.fetchers), got, fetchers, all)
			}
		}
		wantFetchers(1)
		w.pool.Resize(3)
		wantFetchers(3)
		two, three := partitions(w.fetch(t)), partitions(w.fetch(t))
		if len(two) == 0 || len(three) == 0 || len(two)+len(three) >= 20 {
			t.Fatalf("the new ones fetch %v and %v", two, three)
		}
		// Responses that were in flight for the moved partitions are harmless.
		for range 3 {
			w.responses <- response(9)
		}
		forgotten := 0
		for range 3 {
			forgotten += len(w.fetch(t).ForgottenTopics)
		}
		if forgotten != len(two)+len(three) {
			t.Fatalf("%d are forgotten, want %d", forgotten, len(two)+len(three))
		}
		w.pool.Resize(1)
		wantFetchers(1)
		w.responses <- response(9)
		for {
			if back := partitions(w.fetch(t)); len(back) == len(two)+len(three) {
				return
			}
		}
	})
}

func TestFetcherDiscardsTheResponseForAPartitionThatHasLeft(t *testing.T) {
	run(t, 2, func(w *world) {
		w.fetch(t)
		left, _ := w.manager.Partition(topicID, 0)
		w.pool.Update(nil, []*replica.Partition{left})
		twoRecords := func(id int32) func(*kmsg.FetchResponseTopicPartition) {
			return func(p *kmsg.FetchResponseTopicPartition) {
				p.Partition, p.RecordBatches, p.HighWatermark = id, records(t, 0, 2), 2
			}
		}
		w.responses <- response(9, twoRecords(0), twoRecords(1))
		if next := w.fetch(t); len(next.ForgottenTopics) != 1 {
			t.Errorf("the session keeps the partition: %+v", next)
		}
		w.wantEnd(t, 0, 0, 0)
		w.wantEnd(t, 1, 2, 2)
	})
}
