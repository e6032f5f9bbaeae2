package storage

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/klamm/klamm/internal/logfile/durable"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/storage/internal/checkpoint"
)

// On a full volume, a flush postpones both the epoch checkpoint and the indexes. The next start then
// reads some segments, and must not take the epochs that it has seen there for those of the checkpoint.
func TestStaleEpochCheckpointIsRebuiltWhicheverSegmentsLackTheirIndexes(t *testing.T) {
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
				check(t, durable.WriteFile(mem, filepath.Join(r.Path(), checkpoint.EpochsFile), checkpoint.FormatEpochs(want[:1])))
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
