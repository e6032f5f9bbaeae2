package storage

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/internal/checkpoint"
)

// Without its checkpoint, a log takes the leader epochs from its intact batches. It then does not know where an epoch
// begins whose first batch is damaged.
func TestRepairRestoresTheStartOfALeaderEpoch(t *testing.T) {
	for _, first := range []int64{0, 7, 21} {
		t.Run(fmt.Sprint("offset ", first), func(t *testing.T) {
			r := fullReplica(t)
			r.flip(first, 100, 1)
			check(t, r.mem.Remove(filepath.Join(r.Path(), checkpoint.EpochsFile)))
			r.open(r.mem.Kill())
			r.scrub()
			r.expectDamage(first, first+1)
			check(t, r.writeEpochs())
			r.open(r.mem.Kill()) // Now nothing shows that the epochs were rebuilt.
			r.scrub()

			check(t, r.repair(fullReplica(t)))
			r.expectIntact()
			r.open(r.mem.Crash(nil))
			r.scrub()
			r.expectIntact()
		})
	}
}

func TestRepairKeepsItsOwnEpochsAgainstADamagedSource(t *testing.T) {
	const lastOfItsEpoch, lowByteOfTheEpoch = 6, 15
	r, source := fullReplica(t), fullReplica(t)
	want := r.Epochs()
	r.flip(lastOfItsEpoch, 100, 1)
	r.open(r.mem.Kill())
	r.scrub()
	source.flip(lastOfItsEpoch, lowByteOfTheEpoch, byte(r.EpochFor(lastOfItsEpoch)^r.EpochFor(lastOfItsEpoch+1)))
	_ = r.repair(source) // The batch may stay suspected.
	if got := r.Epochs(); !slices.Equal(got, want) {
		t.Errorf("the epochs are %v, want %v", got, want)
	}
}

func TestRepairRestoresALeaderEpochWhoseBatchesAreAllDamaged(t *testing.T) {
	const from, to = 21, 28
	r := fullReplica(t)
	for offset := int64(from); offset < to; offset++ {
		r.flip(offset, 100, 1)
	}
	check(t, r.mem.Remove(filepath.Join(r.Path(), checkpoint.EpochsFile)))
	r.open(r.mem.Kill())
	r.scrub()
	r.expectDamage(from, to)

	check(t, r.repair(fullReplica(t)))
	r.expectIntact()
}

// The log believes that an epoch begins inside the damaged range, because it rebuilt its epochs when less was damaged.
func TestRepairRestoresTheStartOfALeaderEpochAfterTheDamageHasGrown(t *testing.T) {
	const from, believedStart, to = 21, 23, 28
	r := fullReplica(t)
	damage := func(from, to int64) {
		for offset := from; offset < to; offset++ {
			r.flip(offset, 100, 1)
		}
		r.open(r.mem.Kill())
		r.scrub()
	}
	check(t, r.mem.Remove(filepath.Join(r.Path(), checkpoint.EpochsFile)))
	damage(from, believedStart)
	check(t, r.writeEpochs())
	damage(believedStart, to)
	r.expectDamage(from, to)

	check(t, r.repair(fullReplica(t)))
	r.expectIntact()
}

// sourceBelow is a replica that has committed only the batches below an offset.
type sourceBelow struct {
	*testReplica
	end int64
}

func (s sourceBelow) Fetch(ctx context.Context, offset int64) ([]byte, error) {
	data, err := s.testReplica.Fetch(ctx, offset)
	return data[:min(int64(len(data)), max(s.end-offset, 0)*replicaBatchBytes)], err
}

func TestRepairInPiecesKeepsTheLeaderEpochsAfterEachPiece(t *testing.T) {
	const epochStart, supplied, laterEpochStart = 7, 10, 14
	r := fullReplica(t)
	// The log places an epoch too late, as after a rebuild of its epochs, so an early piece has something to teach it.
	r.epochs.Replace(epochStart, laterEpochStart, []EpochEntry{{Epoch: r.EpochFor(epochStart), Start: epochStart + 1}})
	check(t, r.writeEpochs())
	want := r.EpochFor(laterEpochStart)
	r.lose(0, 10)

	if err := r.repair(sourceBelow{fullReplica(t), supplied}); err == nil {
		t.Fatal("the repair has ended without the later batches")
	}
	if got := r.EpochFor(laterEpochStart); got != want {
		t.Errorf("offset %d has leader epoch %d, want %d", laterEpochStart, got, want)
	}
	check(t, r.repair(fullReplica(t)))
	r.expectIntact()
}

func TestRepairFillsASuspectedGapThatBeginsAnUnknownLeaderEpoch(t *testing.T) {
	r := fullReplica(t)
	closeStore(t, r.store, 1)
	r.edit(0, func(p []byte) []byte { return p[:7*replicaBatchBytes] })
	check(t, segment.RemoveIndexFiles(r.mem, r.Path(), 0))
	check(t, r.mem.Remove(filepath.Join(r.Path(), checkpoint.EpochsFile)))
	r.open(r.mem.Kill())
	r.scrub()
	if got := r.Damage(); !slices.Equal(got, []DamagedRange{{From: 7, To: 10, Suspected: true}}) {
		t.Fatalf("the damage is %v, want a suspected gap", got)
	}

	check(t, r.repair(fullReplica(t)))
	r.expectIntact()
}

// The epoch begins at offset 7. A log that rebuilds its epochs places it at offset 12, the first after the gap.
func TestRepairFillsAGapInWhichAnEpochBeginsAlthoughTheNextOffsetsAreCompactedAway(t *testing.T) {
	for name, removed := range map[string][]int{"the source has the gap's last offset": {10, 11}, "the patch is padded": {9, 10, 11}} {
		t.Run(name, func(t *testing.T) {
			r, source := fullReplica(t, 10, 11), fullReplica(t, removed...)
			closeStore(t, r.store, 1)
			r.edit(0, func(p []byte) []byte { return p[:6*replicaBatchBytes] })
			check(t, segment.RemoveIndexFiles(r.mem, r.Path(), 0))
			check(t, r.mem.Remove(filepath.Join(r.Path(), checkpoint.EpochsFile)))
			r.open(r.mem.Kill())
			r.scrub()
			cfg := r.Config()
			cfg.Compaction.Enabled = true
			r.SetConfig(cfg)

			check(t, r.repair(source))
			expectEqual(t, "the number of damaged ranges", len(r.Damage()), 0)
			expectEqual(t, "the number of records", len(values(t, r.Log, 0)), replicaEnd-len(removed))
			if got, want := r.Epochs(), source.Epochs(); !slices.Equal(got, want) {
				t.Errorf("the epochs are %v, want %v", got, want)
			}
			last, err := r.Fetch(t.Context(), 9)
			check(t, err)
			expectEqual(t, "the offset of the gap's last batch", batch.Batch(last).BaseOffset(), 9)
			expectEqual(t, "its leader epoch", batch.Batch(last).LeaderEpoch(), 3)
		})
	}
}

// If the log learned the source's epoch, it would claim it for the offsets 10 and 11 too, and no leader would have it fetch them.
func TestRepairRefusesAnEpochInAGapIfTheBatchAfterTheGapHasDiverged(t *testing.T) {
	r := emptyReplica(t)
	for _, offset := range []int{0, 1, 2, 3, 4, 5, 6, 9, 12} {
		b := replicaBatch(t, offset)
		if b.SetLeaderEpoch(2); offset == 12 {
			check(t, r.Roll())
			b.SetLeaderEpoch(9)
		}
		_, err := r.AppendAsFollower(b)
		check(t, err)
	}
	check(t, r.Flush(r.LEO()))
	closeStore(t, r.store, 1)
	r.edit(0, func(p []byte) []byte { return p[:6*replicaBatchBytes] })
	r.open(r.mem)
	r.scrub()
	expectEqual(t, "the number of damaged ranges", len(r.Damage()), 1)
	want := r.Epochs()

	_ = r.repair(fullReplica(t)) // The range stays damaged or is skipped.
	if got := r.Epochs(); !slices.Equal(got, want) {
		t.Errorf("the epochs are %v, want %v", got, want)
	}
}

func TestCrashDuringARepairLosesNoLearnedEpoch(t *testing.T) {
	healthy := fullReplica(t)
	for cut, isDone := 1, false; !isDone && !t.Failed(); cut++ {
		t.Run(fmt.Sprint(cut), func(t *testing.T) {
			r := fullReplica(t)
			r.edit(0, func(p []byte) []byte { return p[:7*replicaBatchBytes] })
			check(t, r.mem.Remove(filepath.Join(r.Path(), checkpoint.EpochsFile)))
			r.open(r.mem.Kill())
			r.scrub()
			check(t, r.writeEpochs())
			r.mem.CutPowerAt(r.mem.Ops() + cut)
			isDone = r.repair(healthy) == nil

			for range 2 { // The first start finds the epochs again, but also clears the list of damage.
				r.open(r.mem.Kill())
				r.scrub()
			}
			check(t, r.repair(healthy))
			r.expectIntact()
		})
	}
}
