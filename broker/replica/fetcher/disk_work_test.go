package fetcher

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

const slowSync = 5 * time.Second

// slowFS applies world.slowSyncs. A log's first flush syncs its directory, and so does a truncation.
type slowFS struct {
	*vfs.Mem
	w *world
}

func (fs slowFS) SyncDir(path string) error {
	if path == "/data/t-0" && fs.w.slowSyncs.Swap(false) {
		time.Sleep(slowSync)
	}
	return fs.Mem.SyncDir(path)
}

// expectOnlyPartition0Waits gives partition 0 a response that needs a slow sync, and partition 1 records.
func (w *world) expectOnlyPartition0Waits(t *testing.T, slow func(*kmsg.FetchResponseTopicPartition), wantOffset int64) {
	t.Helper()
	w.slowSyncs.Store(true)
	w.responses <- response(9, slow, func(p *kmsg.FetchResponseTopicPartition) { p.Partition, p.RecordBatches = 1, records(t, 0, 3) })
	req := w.fetch(t)
	if !slices.Equal(partitions(req), []int32{1}) || len(req.ForgottenTopics) != 1 || req.MaxWaitMillis > 101 {
		t.Fatalf("during the sync, the fetch is %+v", req)
	}
	time.Sleep(slowSync)
	w.responses <- response(9)
	if req := w.fetch(t); !slices.Equal(partitions(req), []int32{0}) || req.Topics[0].Partitions[0].FetchOffset != wantOffset {
		t.Fatalf("after the sync, the fetch is %+v", req)
	}
}

func TestSyncOfAnAddedReplicaDelaysNoOtherPartition(t *testing.T) {
	run(t, 2, func(w *world) {
		w.fetch(t)
		change := record.NewPartitionChange(topicID, 0)
		change.ISR, change.AddingReplicas = []protocol.NodeID{2}, []protocol.NodeID{1}
		w.replay(t, change)
		w.expectOnlyPartition0Waits(t, func(p *kmsg.FetchResponseTopicPartition) { p.RecordBatches, p.HighWatermark = records(t, 0, 2), 2 }, 2)
	})
}

func TestSlowSyncInFlushModeDelaysNoOtherPartition(t *testing.T) {
	config := storage.DefaultLogConfig()
	config.FlushMessages = 1
	runWith(t, 2, config, func(w *world) {
		w.fetch(t)
		w.expectOnlyPartition0Waits(t, func(p *kmsg.FetchResponseTopicPartition) { p.RecordBatches = records(t, 0, 2) }, 2)
	})
}

func TestTruncationDelaysNoOtherPartition(t *testing.T) {
	run(t, 2, func(w *world) {
		w.fetch(t)
		w.responses <- response(9, func(p *kmsg.FetchResponseTopicPartition) {
			p.RecordBatches = append(records(t, 0, 2), records(t, 2, 2)...)
		})
		w.fetch(t)
		w.expectOnlyPartition0Waits(t, func(p *kmsg.FetchResponseTopicPartition) { p.DivergingEpoch.Epoch, p.DivergingEpoch.EndOffset = 3, 2 }, 2)
	})
}
