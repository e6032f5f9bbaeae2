package fetcher

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/quota"
)

// While the rate is used up, fetches omit the throttled partition but include the others. They end
// in time for it to be fetched again. Its throttle is set last, so it stays in the ordinary fetcher.
func TestThrottle(t *testing.T) {
	defer func() { throttled = quota.Replicas{} }()
	run(t, 2, func(w *world) {
		rate := quota.NewRate(11, time.Second)
		rate.Set(1)
		w.pool.cfg.Throttle = rate
		w.fetch(t) // both partitions, which are in sync
		w.replay(t, &record.PartitionChange{
			TopicID: topicID, PartitionID: 1, Leader: 2, LeaderRecovery: record.RecoveryUnchanged, ISR: []protocol.NodeID{2},
		})
		w.throttle(t, "1:1")
		w.responses <- response(9)
		if req := w.fetch(t); req.MaxWaitMillis != 500 {
			t.Fatalf("fetch for %d ms", req.MaxWaitMillis)
		}
		w.responses <- response(9, func(p *kmsg.FetchResponseTopicPartition) {
			p.Partition, p.RecordBatches, p.HighWatermark = 1, records(t, 0, 10), 20
		})
		req := w.fetch(t)
		if len(req.ForgottenTopics) != 1 || !slices.Equal(req.ForgottenTopics[0].Partitions, []int32{1}) || len(req.Topics) != 0 {
			t.Fatalf("fetch %+v", req)
		}
		w.wantEnd(t, 1, 10, 10)
		if wait := rate.Wait(); wait != 10*time.Second {
			t.Fatalf("the rate is used up for %v", wait)
		}
		time.Sleep(9800 * time.Millisecond)
		w.responses <- response(9)
		if req := w.fetch(t); req.MaxWaitMillis > 201 {
			t.Fatalf("the fetch waits for %d ms", req.MaxWaitMillis)
		}
		time.Sleep(200 * time.Millisecond)
		w.responses <- response(9)
		if req := w.fetch(t); !slices.Equal(partitions(req), []int32{1}) {
			t.Fatalf("fetch %+v", req)
		}
		w.responses <- response(9)
		w.fetch(t)
		synctest.Wait()
	})
}

func (w *world) throttle(t *testing.T, replicas string) {
	throttled = quota.ReplicasOf([]string{replicas}, 1)
	w.replay(t, &record.Config{ResourceType: metadata.ResourceTopic, ResourceName: "t", Name: "follower.replication.throttled.replicas", Value: &replicas})
}

// holdOnly removes the only partition from the ISR, and uses up its rate for ten seconds.
func (w *world) holdOnly(t *testing.T) *quota.Rate {
	rate := quota.NewRate(11, time.Second)
	w.pool.cfg.Throttle = rate
	w.fetch(t)
	w.replay(t, &record.PartitionChange{
		TopicID: topicID, PartitionID: 0, Leader: 2, LeaderRecovery: record.RecoveryUnchanged, ISR: []protocol.NodeID{2},
	})
	w.throttle(t, "*")
	rate.Set(1)
	rate.Add(100)
	return rate
}

// When a throttle is lifted, Recheck resumes fetching at once.
func TestThrottleLifted(t *testing.T) {
	defer func() { throttled = quota.Replicas{} }()
	run(t, 1, func(w *world) {
		rate := w.holdOnly(t)
		w.responses <- response(9)
		synctest.Wait()
		start := time.Now()
		w.pool.Recheck() // still throttled
		synctest.Wait()
		rate.Set(quota.Unlimited)
		w.pool.Recheck()
		w.fetch(t)
		if took := time.Since(start); took != 0 {
			t.Errorf("the next fetch came after %v", took)
		}
	})
}

// No fetch is sent while all partitions are throttled.
func TestNoFetchWhileAllPartitionsAreThrottled(t *testing.T) {
	defer func() { throttled = quota.Replicas{} }()
	run(t, 1, func(w *world) {
		w.holdOnly(t)
		start := time.Now()
		w.responses <- response(9)
		w.fetch(t)
		if took := time.Since(start); took != 10*time.Second {
			t.Errorf("the next fetch came after %v", took)
		}
	})
}
