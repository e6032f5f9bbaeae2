package fetch

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/datatest"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/quota"
)

// throttledWorld has two topics whose ISR lacks broker 2. The topic "moving" is throttled.
func throttledWorld(t *testing.T, bytesPerSecond int64) *dataWorld {
	w := newDataWorld(t)
	rate := quota.NewRate(11, time.Second)
	rate.Set(bytesPerSecond)
	w.fetch = New(Config{Throttle: rate}, w, w.Manager, zerolog.Nop())
	config := datatest.TopicConfig()
	config.LeaderThrottled = quota.ReplicasOf([]string{"0:1"}, 1)
	w.Configs["moving"] = config
	for _, name := range []string{"moving", "other"} {
		w.Topic(name, 1, 1, 1, 2)
		w.Apply(&record.PartitionChange{
			TopicID: datatest.TopicID(name, 1), Leader: record.LeaderUnchanged, LeaderRecovery: record.RecoveryUnchanged,
			ISR: []protocol.NodeID{1},
		})
	}
	return w
}

// fetched returns how many bytes of a topic a fetch gets, and how long it takes.
func (w *dataWorld) fetched(req *kmsg.FetchRequest, topic string) (size int, took time.Duration) {
	w.T.Helper()
	begin := time.Now()
	resp := w.call(req)
	for _, got := range resp.Topics {
		if got.TopicID == datatest.TopicID(topic, 1) {
			size += len(got.Partitions[0].RecordBatches)
		}
	}
	return size, time.Since(begin)
}

// A throttled follower's fetch ends when the rate allows more, or empty at its deadline. Other
// topics and consumers are not throttled (regression B185).
func TestFetchThrottled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := throttledWorld(t, 100)
		w.Append("moving", 50)
		follower := func() *kmsg.FetchRequest { return datatest.FollowerFetch("moving", "other") }
		if size, took := w.fetched(follower(), "moving"); size < 500 || took != 0 {
			t.Fatalf("the first fetch brings %d bytes after %v", size, took)
		}

		// The fetch waits as if the topic had no records, but returns those of other topics.
		if size, took := w.fetched(follower(), "moving"); size != 0 || took != 500*time.Millisecond {
			t.Errorf("held, a fetch brings %d bytes after %v", size, took)
		}
		go func() {
			time.Sleep(100 * time.Millisecond)
			w.Append("other", 1)
		}()
		if size, took := w.fetched(follower(), "other"); size == 0 || took != 100*time.Millisecond {
			t.Errorf("it brings %d bytes of another topic after %v", size, took)
		}
		consumer := datatest.FetchRequest(15, "moving", 0)
		consumer.MaxWaitMillis, consumer.ReplicaState.ID = 500, -1
		if size, took := w.fetched(consumer, "moving"); size == 0 || took != 0 {
			t.Errorf("a consumer gets %d bytes after %v", size, took)
		}

		// The fetch ends as soon as the rate allows more.
		time.Sleep(w.fetch.cfg.Throttle.Wait() - 100*time.Millisecond)
		if size, took := w.fetched(datatest.FollowerFetch("moving"), "moving"); size == 0 || (took-100*time.Millisecond).Abs() > time.Millisecond {
			t.Errorf("then it brings %d bytes after %v", size, took)
		}
	})
}

// An in-sync follower is not throttled, and does not use up the rate.
func TestFetchInSyncNotThrottled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := throttledWorld(t, 1)
		w.Append("moving", 50)
		w.Apply(&record.PartitionChange{
			TopicID: datatest.TopicID("moving", 1), Leader: record.LeaderUnchanged, LeaderRecovery: record.RecoveryUnchanged,
			ISR: []protocol.NodeID{1, 2},
		})
		for range 3 {
			if size, took := w.fetched(datatest.FollowerFetch("moving"), "moving"); size == 0 || took != 0 {
				t.Errorf("a fetch brings %d bytes after %v", size, took)
			}
		}
		if wait := w.fetch.cfg.Throttle.Wait(); wait != 0 {
			t.Errorf("the rate is used up for %v", wait)
		}
	})
}
