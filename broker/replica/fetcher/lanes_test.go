package fetcher

import (
	"context"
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

func TestThrottledReplicasHaveTheirOwnFetcherUntilTheyHaveCaughtUp(t *testing.T) {
	throttled = quota.ReplicasOf([]string{"*"}, 1)
	defer func() { throttled = quota.Replicas{} }()
	run(t, 3, func(w *world) {
		w.fetch(t)
		second := &world{leader: &leader{requests: make(chan kmsg.Request, 100), responses: make(chan any, 100)}}
		w.pool.cfg.Dial = func(context.Context, string) (Conn, error) { return second.leader, nil }
		w.pool.cfg.Throttle = quota.NewRate(11, time.Second)
		w.pool.cfg.Throttle.Set(1)
		shrink := func(id int32) record.Record {
			c := record.NewPartitionChange(topicID, id)
			c.Leader, c.ISR = 2, []protocol.NodeID{2}
			return c
		}
		w.replay(t, shrink(1), shrink(2))
		wantCatchUp := func(want ...int32) {
			t.Helper()
			if req := second.fetch(t); !slices.Equal(partitions(req), want) || req.MaxBytes != 1<<20 {
				t.Errorf("the second fetcher asks for %d bytes of %v, want %v", req.MaxBytes, partitions(req), want)
			}
		}
		deliver := func(id int32, highWatermark int64) {
			second.responses <- response(5, func(p *kmsg.FetchResponseTopicPartition) {
				p.Partition, p.RecordBatches, p.HighWatermark = id, records(t, 0, 10), highWatermark
			})
		}
		wantCatchUp(1, 2)
		w.responses <- response(9)
		if req := w.fetch(t); len(req.ForgottenTopics) != 2 || req.MaxBytes != 10<<20 {
			t.Errorf("the ordinary fetch is %+v", req)
		}

		wantOrdinary := func(count int) {
			t.Helper()
			synctest.Wait()
			if got := w.pool.fetchers[share{source: 2}].count(); got != count {
				t.Errorf("the ordinary fetcher has %d partitions, want %d", got, count)
			}
		}

		// Each delivery uses up the rate for ten seconds.
		start := time.Now()
		deliver(1, 20)
		wantCatchUp(1)
		wantOrdinary(1)
		deliver(2, 10)
		wantOrdinary(2)
		w.throttle(t, "0:1")
		w.pool.Recheck()
		if req := second.fetch(t); !slices.Equal(partitions(req), []int32{1}) || req.MaxBytes != 10<<20 {
			t.Errorf("without its throttle, the fetch is %+v", req)
		}
		second.responses <- response(6, func(p *kmsg.FetchResponseTopicPartition) {
			p.Partition, p.RecordBatches, p.HighWatermark = 1, records(t, 10, 10), 20
		})
		wantOrdinary(3)
		if took := time.Since(start); took != 10*time.Second || len(w.pool.fetchers) != 1 {
			t.Errorf("%d fetchers are left after %v, want one after one pause", len(w.pool.fetchers), took)
		}
		w.responses <- response(9)
		if got := partitions(w.fetch(t)); !slices.Equal(got, []int32{1, 2}) {
			t.Errorf("the ordinary fetcher adds %v", got)
		}
	})
}

func TestBacklogIsCopiedInItsOwnLaneOnce(t *testing.T) {
	run(t, 1, func(w *world) {
		w.fetch(t)
		w.pool.cfg.PartitionBytes = 100
		shrink := record.NewPartitionChange(topicID, 0)
		shrink.ISR = []protocol.NodeID{2}
		w.replay(t, shrink)
		w.responses <- response(9)
		for i, step := range []struct {
			highWatermark int64
			want          lane
		}{{25, laneBacklog}, {25, laneBacklog}, {25, laneOrdinary}, {90, laneOrdinary}} {
			w.fetch(t)
			w.responses <- response(9, func(p *kmsg.FetchResponseTopicPartition) {
				p.RecordBatches, p.HighWatermark = records(t, int64(10*i), 10), step.highWatermark
			})
			w.expectLane(t, step.want)
		}
	})
}

func TestReplicaChangesItsLaneWithItsFlushMode(t *testing.T) {
	run(t, 1, func(w *world) {
		w.fetch(t)
		w.config.FlushMessages = 1
		w.replay(t, &record.Config{ResourceType: metadata.ResourceTopic, ResourceName: "t", Name: "flush.messages", Value: new("1")})
		w.responses <- response(9, func(p *kmsg.FetchResponseTopicPartition) { p.RecordBatches = records(t, 0, 1) })
		w.expectLane(t, laneFlushed)
	})
}

func (w *world) expectLane(t *testing.T, want lane) {
	t.Helper()
	synctest.Wait()
	p, _ := w.manager.Partition(topicID, 0)
	if got := w.pool.at[p].lane; got != want {
		t.Fatalf("the replica is in lane %d, want %d", got, want)
	}
}
