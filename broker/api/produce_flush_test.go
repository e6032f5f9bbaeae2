package api

import (
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/datatest"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

// slowSyncLog needs a sync after each append, and calls block before it.
type slowSyncLog struct {
	replica.Log
	block func()
}

func (l slowSyncLog) AppendAsLeader(b []byte, epoch protocol.LeaderEpoch, opts storage.AppendOptions) (storage.AppendResult, error) {
	result, err := l.Log.AppendAsLeader(b, epoch, opts)
	result.FlushDue = true
	return result, err
}

func (l slowSyncLog) Flush(upTo int64) error {
	l.block()
	return l.Log.Flush(upTo)
}

func TestConcurrentSyncsAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const requests, partitions = 20, 16
		var syncs atomic.Int32
		var disk chan struct{}
		w := newDataWorld(t)
		w.Store.Wrap = func(l replica.Log) replica.Log { return slowSyncLog{l, func() { syncs.Add(1); <-disk }} }
		w.Topic("t", 1, requests*partitions)
		produce := func(first int32) {
			req := produceRequest(9, acksAll, "t", nil)
			req.Topics[0].Partitions = make([]kmsg.ProduceRequestTopicPartition, partitions)
			for i := range int32(partitions) {
				req.Topics[0].Partitions[i] = kmsg.ProduceRequestTopicPartition{Partition: first + i, Records: datatest.PlainBatch(1)}
			}
			for _, p := range w.call(req).(*kmsg.ProduceResponse).Topics[0].Partitions {
				if p.ErrorCode != 0 {
					t.Errorf("partition %d: %v", p.Partition, protocol.Error(p.ErrorCode))
				}
			}
		}
		for _, tt := range []struct{ requests, want int32 }{{requests, requests + maxExtraFlushes}, {1, partitions}} {
			disk = make(chan struct{})
			var producers sync.WaitGroup
			for i := range tt.requests {
				producers.Go(func() { produce(i * partitions) })
			}
			if synctest.Wait(); syncs.Load() != tt.want {
				t.Errorf("%d requests run %d syncs at a time, want %d", tt.requests, syncs.Load(), tt.want)
			}
			close(disk)
			producers.Wait()
			if got := syncs.Swap(0); got != tt.requests*partitions {
				t.Errorf("%d requests synced %d partitions", tt.requests, got)
			}
		}
	})
}

func TestReplicaThatLeavesBeforeItsSyncLogsNoError(t *testing.T) {
	w := newDataWorld(t)
	var logged strings.Builder
	w.produce.log = zerolog.New(&logged)
	w.Store.Wrap = func(l replica.Log) replica.Log { return slowSyncLog{l, func() { _ = l.(*storage.Log).Close() }} }
	w.Topic("t", 1, 1)
	p := w.producedPartition(produceRequest(9, acksAll, "t", datatest.PlainBatch(1)))
	if code := protocol.Error(p.ErrorCode); code != protocol.ErrNotLeaderForPartition || logged.Len() > 0 {
		t.Errorf("the response has %v, and the log has %q", code, &logged)
	}
}
