package fetcher

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// runAtTheEndOfTiering runs a test with an idle replica that has released offsets 0 and 1. Its fetcher is waiting
// for the leader's local log start offset.
func runAtTheEndOfTiering(t *testing.T, do func(w *world, log storage.StartControl)) {
	config := storage.DefaultLogConfig()
	config.Tiered, config.SegmentBytes = true, 100
	runWith(t, 2, config, func(w *world) {
		for offset := int64(0); offset < 4; offset += 2 {
			w.fetch(t)
			w.responses <- response(9, func(p *kmsg.FetchResponseTopicPartition) {
				p.RecordBatches, p.HighWatermark = records(t, offset, 2), offset+2
			})
		}
		w.fetch(t)
		p, _ := w.manager.Partition(topicID, 0)
		if err := p.TierState().Log.Offload(2, 3); err != nil {
			t.Fatal(err)
		}

		w.config.Tiered = false
		w.replay(t, &record.Config{ResourceType: int8(metadata.ResourceTopic), ResourceName: "t", Name: "remote.storage.enable", Value: new("false")})
		w.responses <- response(9)
		next := <-w.requests
		if req, ok := next.(*kmsg.ListOffsetsRequest); !ok || req.Topics[0].Partitions[0].Timestamp != replica.EarliestLocal {
			t.Fatalf("the next request is %+v, want a ListOffsets for the leader's local log start offset", next)
		}
		do(w, p.TierState().Log.StartControl())
	})
}

func TestIdlePartitionComparesItsStartWhenTieringEnds(t *testing.T) {
	runAtTheEndOfTiering(t, func(w *world, log storage.StartControl) {
		// The leader still has the records that this replica has released, so it must fetch them again.
		w.responses <- listedOffset(0, protocol.ErrNotLeaderForPartition)
		w.wantListOffsets(t, replica.EarliestLocal)
		w.responses <- listedOffset(0, protocol.None)
		w.fetch(t)
		if start, pending := log.Decided(); start != 0 || pending != storage.StartConfirmed {
			t.Errorf("the decided start is %d, and awaits the comparison %v", start, pending)
		}
	})
}

func TestResponseOfAFormerLeaderConfirmsNoStart(t *testing.T) {
	runAtTheEndOfTiering(t, func(w *world, log storage.StartControl) {
		left, _ := w.manager.Partition(topicID, 0)
		w.pool.Update(nil, []*replica.Partition{left})
		w.responses <- listedOffset(2, protocol.None)
		synctest.Wait()
		if start, pending := log.Decided(); pending != storage.CompareWithLeaderLocalStart {
			t.Errorf("the decided start is %d, and awaits the comparison %v", start, pending)
		}
	})
}

func listedOffset(offset int64, code protocol.Error) *kmsg.ListOffsetsResponse {
	return &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{{
		Topic:      "t",
		Partitions: []kmsg.ListOffsetsResponseTopicPartition{{Offset: offset, ErrorCode: int16(code)}},
	}}}
}

// wantListOffsets skips the fetches without partitions, and checks the request after them.
func (w *world) wantListOffsets(t *testing.T, timestamp int64) {
	t.Helper()
	next := <-w.requests
	for fetch, ok := next.(*kmsg.FetchRequest); ok && len(partitions(fetch)) == 0; fetch, ok = next.(*kmsg.FetchRequest) {
		time.Sleep(time.Duration(fetch.MaxWaitMillis) * time.Millisecond)
		w.responses <- response(9)
		next = <-w.requests
	}
	req, ok := next.(*kmsg.ListOffsetsRequest)
	if !ok || req.ReplicaID != 1 || req.Topics[0].Partitions[0].Timestamp != timestamp || req.Topics[0].Partitions[0].CurrentLeaderEpoch != 3 {
		t.Fatalf("the next request is %+v, want a ListOffsets for the timestamp %d", next, timestamp)
	}
}
