package fetch

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/datatest"
	"github.com/klamm/klamm/protocol"
)

// took returns how long a fetch takes.
func (w *dataWorld) took(req *kmsg.FetchRequest) time.Duration {
	w.T.Helper()
	begin := time.Now()
	resp := w.call(req)
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			if p.ErrorCode != 0 {
				w.T.Errorf("error %v", protocol.Error(p.ErrorCode))
			}
		}
	}
	return time.Since(begin)
}

// When a follower gets another partition of this leader, its parked fetch ends. Its next fetches
// are short until they include that partition.
func TestFetchEndsForAnotherPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDataWorld(t)
		w.Topic("a", 1, 1, 1, 2)
		const ordinary = 500 * time.Millisecond
		if d := w.took(datatest.FollowerFetch("a")); d != ordinary {
			t.Fatalf("a fetch of all takes %v", d)
		}
		go func() {
			time.Sleep(100 * time.Millisecond)
			w.Topic("b", 1, 1, 1, 2)
		}()
		if d := w.took(datatest.FollowerFetch("a")); d != 100*time.Millisecond {
			t.Errorf("it ended after %v, the other partition came after 100 ms", d)
		}
		// The follower's metadata lags.
		for _, want := range []time.Duration{5 * time.Millisecond, 10 * time.Millisecond, 20 * time.Millisecond} {
			if d := w.took(datatest.FollowerFetch("a")); d != want {
				t.Errorf("the next took %v, want %v", d, want)
			}
		}
		if d := w.took(datatest.FollowerFetch("a", "b")); d != ordinary {
			t.Errorf("a fetch of all takes %v", d)
		}
		if d := w.took(datatest.FollowerFetch("a")); d != ordinary {
			t.Errorf("a fetch takes %v when all have come", d)
		}
		// The broker does not await the follower for a partition that it no longer leads.
		d := w.Topic("d", 1, 1, 1, 2)
		w.Lead(d, 2)
		if d := w.took(datatest.FollowerFetch("a", "b")); d != ordinary {
			t.Errorf("a fetch takes %v without the partition that another leads", d)
		}
		// The broker stops awaiting a follower that never adds the partition.
		w.Topic("c", 1, 1, 1, 2)
		var total time.Duration
		for range 7 {
			total += w.took(datatest.FollowerFetch("a", "b"))
		}
		if total != 635*time.Millisecond {
			t.Errorf("seven fetches took %v", total)
		}
		if d := w.took(datatest.FollowerFetch("a", "b")); d != ordinary {
			t.Errorf("then one takes %v", d)
		}
	})
}

// A new partition does not wake the followers that are not its replicas.
func TestFetchIgnoresNewPartitionsOfOtherFollowers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDataWorld(t)
		w.Topic("a", 1, 1, 1, 2)
		go func() {
			time.Sleep(100 * time.Millisecond)
			w.Topic("b", 1, 1, 1, 3)
			w.Topic("c", 1, 1, 1)
		}()
		if d := w.took(datatest.FollowerFetch("a")); d != 500*time.Millisecond {
			t.Errorf("it took %v", d)
		}
	})
}

// A fetch of many partitions has a minimum duration, even while partitions are added.
func TestFetchOfManyPartitionsHasAMinimumDuration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDataWorld(t)
		w.Topic("many", 1, 3000, 1, 2)
		req := datatest.FollowerFetch("many")
		req.Topics[0].Partitions = nil
		for i := range int32(3000) {
			p := kmsg.NewFetchRequestTopicPartition()
			p.Partition, p.PartitionMaxBytes, p.LogStartOffset = i, 1<<20, 0
			req.Topics[0].Partitions = append(req.Topics[0].Partitions, p)
		}
		go func() {
			for i := range 50 {
				w.Topic(string(rune('a'+i)), 1, 1, 1, 2)
				time.Sleep(time.Millisecond)
			}
		}()
		if d := w.took(req); d < 30*time.Millisecond || d > 35*time.Millisecond {
			t.Errorf("it took %v, want 10 µs a partition", d)
		}
		time.Sleep(time.Second)
	})
}
