package storage

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/internal/checkpoint"
)

// branch is the end of a log from an offset on. The records before it are of leader epoch 1 and producer 5.
type branch struct {
	from       int
	epoch      int32
	producerID int64
}

// lastBatchAt is the position of the last batch in the segment of a branch.
const lastBatchAt = 9 * replicaBatchBytes

func (b branch) batchAt(t *testing.T, offset int) batch.Batch {
	if offset < b.from {
		b = branch{epoch: 1, producerID: 5}
	}
	producer := &batch.Producer{ID: b.producerID, BaseSequence: int32(offset - b.from)}
	built := batch.Batch(produced{value: fmt.Sprintf("%080d", offset), producer: producer}.build(t))
	built.SetBaseOffset(int64(offset))
	built.SetLeaderEpoch(b.epoch)
	return built
}

// replica has one segment with all offsets below 10 but the given ones.
func (b branch) replica(t *testing.T, without ...int) *testReplica {
	r := emptyReplica(t)
	for offset := range 10 {
		if !slices.Contains(without, offset) {
			_, err := r.AppendAsFollower(b.batchAt(t, offset))
			check(t, err)
		}
	}
	return r
}

// restartSpoiled changes the first segment between a clean shutdown and a start, and has the damage found.
func (r *testReplica) restartSpoiled(spoil func(data []byte) []byte) {
	closeStore(r.t, r.store, 1)
	r.edit(0, spoil)
	r.open(r.mem.Kill())
	r.scrub()
}

func zeroLastBatch(data []byte) []byte {
	clear(data[lastBatchAt:])
	return data
}

func TestRepairOfTheLastBatchHidesNoDivergence(t *testing.T) {
	leaders := map[string]*testReplica{
		"whole":          branch{5, 2, 7}.replica(t),
		"once compacted": branch{5, 2, 7}.replica(t, 8),
	}
	for name, spoil := range map[string]func(data []byte) []byte{
		"it is zeroed":           zeroLastBatch,
		"it is cut off":          func(data []byte) []byte { return data[:lastBatchAt] },
		"its offset has changed": func(data []byte) []byte { data[lastBatchAt+6] ^= 1; return data },
		"a record has changed":   func(data []byte) []byte { data[lastBatchAt+100] ^= 1; return data },
	} {
		for kind, leader := range leaders {
			t.Run(name+", and the source is "+kind, func(t *testing.T) {
				r := branch{5, 1, 6}.replica(t)
				r.restartSpoiled(spoil)
				_ = r.repair(leader) // It fails, or dismisses a suspected gap.
				r.expectEpochs([]EpochEntry{{Epoch: 1, Start: 0}})
			})
		}
	}
}

func TestRepairThatReplacesADivergedEndReplacesItsProducers(t *testing.T) {
	own, leaders := branch{9, 1, 6}, branch{9, 2, 7}
	r := own.replica(t)
	r.restartSpoiled(zeroLastBatch)
	check(t, r.repair(leaders.replica(t)))
	expectEqual(t, "whether the leader's batch is a duplicate", appendTest(t, r.Log, leaders.batchAt(t, 9), 3).Duplicate, true)
	expectEqual(t, "whether the lost batch is a duplicate", appendTest(t, r.Log, own.batchAt(t, 9), 3).Duplicate, false)
}

func TestDamageAcrossTwoSegmentsAndLostEpochsIsNoDivergence(t *testing.T) {
	r := fullReplica(t)
	closeStore(t, r.store, 1)
	r.edit(0, func(data []byte) []byte { clear(data[7*replicaBatchBytes:]); return data })
	r.edit(10, func(data []byte) []byte { clear(data[:5*replicaBatchBytes]); return data })
	check(t, r.mem.Remove(filepath.Join(r.Path(), checkpoint.EpochsFile)))
	r.open(r.mem.Kill())
	r.scrub()
	_ = r.repair(fullReplica(t)) // The first range waits for the epoch of the second.
	check(t, r.repair(fullReplica(t)))
	r.expectIntact()
}
