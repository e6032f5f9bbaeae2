package storage

import (
	"maps"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/protocol"
)

func TestOnlyUnchangedHighWatermarksOfManyLogsSkipCheckpoints(t *testing.T) {
	r := fullReplica(t)
	offsets := map[protocol.TopicPartition]int64{}
	for i := range int32(2 * idleLogsPerTick) {
		offsets[tp("t", i)] = 1
	}
	expectEqual(t, "the ticks to skip after a change", r.store.checkpointHighWatermarks(maps.All(offsets)), 0)
	expectEqual(t, "the ticks to skip without one", r.store.checkpointHighWatermarks(maps.All(offsets)), 2)
	expectEqual(t, "the saved high watermark", r.store.HighWatermark(tp("t", 0)), 1)
	expectEqual(t, "that of a missing log", r.store.HighWatermark(tp("t", 1)), 0)
}

func TestStoreCanSkipItsIdleWrites(t *testing.T) {
	r := fullReplica(t)
	r.store.cfg.SkipIdleWrites = true
	for offset := range int64(2) {
		r.store.checkpointHighWatermarks(maps.All(map[protocol.TopicPartition]int64{tp("t", 0): 1 + offset}))
		expectEqual(t, "the saved high watermark", r.store.HighWatermark(tp("t", 0)), 1+offset)
	}
	failOps(r.mem, "create", "", syscall.EIO)
	r.store.checkpointHighWatermarks(maps.All(map[protocol.TopicPartition]int64{tp("t", 0): 2}))
	check(t, r.owner.Err())
}

func TestRunForgetsIdleProducers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := fullReplica(t)
		cfg := r.Config()
		cfg.ProducerIDExpirationMs = 1
		r.SetConfig(cfg)
		r.store.cfg.Now = func() time.Time { return testNow.Add(time.Second) }
		go r.store.Run(t.Context(), nil)
		time.Sleep(r.cfg.ExpireInterval - time.Second)
		expectEqual(t, "the producers before the interval", len(r.ActiveProducers()), 1)
		time.Sleep(2 * time.Second)
		expectEqual(t, "the producers after it", len(r.ActiveProducers()), 0)
	})
}

func TestRetentionReportsWhatItHasRemoved(t *testing.T) {
	r := fullReplica(t)
	r.setRetention(-1, 10*replicaBatchBytes)
	retained, err := r.Retain(replicaEnd)
	check(t, err)
	expectEqual(t, "the result", retained, Retained{Start: 20, Segments: 2, Bytes: 20 * replicaBatchBytes})
}

func TestDirectoryReportsTheSpaceOfItsVolume(t *testing.T) {
	r := emptyReplica(t)
	r.leaveFree(reserveUnit)
	total, usable, err := r.owner.Space()
	check(t, err)
	expectEqual(t, "the total and the usable bytes", [2]int64{total, usable}, [2]int64{testVolumeBytes, reserveUnit})
}
