package storage

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/klamm/klamm/internal/logfile/durable"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/internal/checkpoint"
)

// On a full volume, a flush postpones both the epoch checkpoint and the indexes. The next start then
// reads some segments, and must not take the epochs that it has seen there for those of the checkpoint.
func TestStaleEpochCheckpointIsRebuiltWhicheverSegmentsLackTheirIndexes(t *testing.T) {
	t.Run("the checkpoint has the first epoch", func(t *testing.T) { testStaleEpochCheckpoint(t, 1) })
	t.Run("the checkpoint is empty", func(t *testing.T) { testStaleEpochCheckpoint(t, 0) })
}

func testStaleEpochCheckpoint(t *testing.T, savedEpochs int) {
	const segments, batchesPerSegment = 4, 2
	const end = segments * batchesPerSegment
	for epochStart := int64(1); epochStart < end; epochStart++ {
		want := []EpochEntry{{Epoch: 1, Start: 0}, {Epoch: 2, Start: epochStart}}
		for unindexed := range 1 << segments {
			for _, isKilled := range []bool{false, true} {
				r := emptyReplica(t)
				for offset := range end {
					if offset%batchesPerSegment == 0 {
						check(t, r.Roll())
					}
					b := replicaBatch(t, offset)
					b.SetLeaderEpoch(int32(EpochAt(want, int64(offset))))
					_, err := r.AppendAsFollower(b)
					check(t, err)
				}
				check(t, r.Flush(end))
				check(t, r.store.checkpointRecoveryPoints(r.owner))
				mem := r.mem
				if isKilled {
					mem = mem.Kill()
				} else {
					closeStore(t, r.store, 1)
				}
				check(t, durable.WriteFile(mem, filepath.Join(r.Path(), checkpoint.EpochsFile), checkpoint.FormatEpochs(want[:savedEpochs])))
				for i := range segments {
					if unindexed&(1<<i) != 0 {
						check(t, segment.RemoveIndexFiles(mem, r.Path(), int64(i*batchesPerSegment)))
					}
				}
				r.open(mem)
				if got := r.Epochs(); !slices.Equal(got, want) {
					t.Errorf("without the indexes of segments %04b, killed %t: the log has the epochs %v, want %v", unindexed, isKilled, got, want)
				}
			}
		}
	}
}

// A rebuild would take the damaged epoch, which no CRC covers, in place of the checkpoint's correct entries.
func TestUnsavedEpochAboveAResumePointCausesNoRebuild(t *testing.T) {
	r := emptyReplica(t)
	cfg := r.Config()
	cfg.IndexIntervalBytes = 50
	r.SetConfig(cfg)
	const secondSegment, resumePoint = 10, 15
	for offset := range resumePoint + 1 {
		b := replicaBatch(t, offset)
		switch offset {
		case secondSegment:
			check(t, r.Roll())
		case resumePoint:
			check(t, resume(r.store, r.Log, resumePoint))
			b.SetLeaderEpoch(20)
		}
		_, err := r.AppendAsFollower(b)
		check(t, err)
	}
	want := r.Epochs()
	r.edit(0, func(data []byte) []byte {
		batch.Batch(data[len(data)-replicaBatchBytes:]).SetLeaderEpoch(256)
		return data
	})
	r.open(r.mem.Kill())
	r.expectEpochs(want)
}
