package storage

import (
	"errors"
	"math/rand/v2"
	"path/filepath"
	"testing"

	"github.com/klamm/klamm/internal/logfile/durable"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/storage/internal/checkpoint"
	"github.com/klamm/klamm/storage/vfs"
)

var refuseEpochs = noRoomFor("create", checkpoint.EpochsFile)

// droppingFollower is a follower on a short volume whose retention keeps no record. No flush has saved the leader
// epochs from offset 14 on.
func droppingFollower(t *testing.T) *testReplica {
	r := fullReplica(t)
	check(t, r.TruncateTo(14))
	r.Log.StartControl().Follow()
	r.appendFrom(14)
	check(t, r.Roll())
	r.setRetention(-1, 0)
	r.owner.space.total.Store(1 << 30)
	return r
}

// expectMissingStart fails unless the log lists its offsets from 0 up to an end as missing.
func expectMissingStart(t *testing.T, l *Log, end int64) {
	t.Helper()
	if from, to := l.MissingStart(); l.LogStartOffset() != 0 || from != 0 || to != end {
		t.Fatalf("the log starts at %d and lacks the offsets from %d to %d, want from 0 to %d", l.LogStartOffset(), from, to, end)
	}
}

func TestFollowerSavesTheEpochsOfTheRecordsThatItDrops(t *testing.T) {
	r := droppingFollower(t)
	want := r.Epochs()
	r.retain()
	r.open(r.mem.Kill())
	expectMissingStart(t, r.Log, replicaEnd)
	r.expectEpochs(want)
}

// refuseEpochsUntilRemoval is a full volume on which the removal of the first segment makes room.
func refuseEpochsUntilRemoval() func(vfs.Op) error {
	hasRoom := false
	return func(op vfs.Op) error {
		if hasRoom = hasRoom || (op.Kind == "remove" && filepath.Base(op.Path) == segment.FileName(0, segment.LogSuffix)); hasRoom {
			return nil
		}
		return refuseEpochs(op)
	}
}

func TestPowerCutWhileAFollowerDropsRecordsKeepsTheirEpochs(t *testing.T) {
	for _, isFull := range []bool{false, true} {
		for step, done := 1, false; !done; step++ {
			r := droppingFollower(t)
			if isFull {
				r.mem.SetHook(refuseEpochsUntilRemoval())
			}
			r.mem.CutPowerAt(r.mem.Ops() + step)
			_, err := r.Retain(replicaEnd)
			done = err == nil
			r.open(r.mem.Crash(rand.New(rand.NewPCG(3, uint64(step)))))
			r.expectStart(0, 0)
			for offset := range r.LEO() {
				if got, want := r.EpochFor(offset), replicaBatch(t, int(offset)).LeaderEpoch(); int32(got) != want {
					t.Fatalf("full volume %t, step %d: offset %d has leader epoch %d, want %d", isFull, step, offset, got, want)
				}
			}
		}
	}
}

// A snapshot of the volume can keep the space of the removed files.
func TestFollowerDropsRecordsWithoutRoomForTheirEpochs(t *testing.T) {
	for _, regainsRoom := range []bool{false, true} {
		r := droppingFollower(t)
		want := r.Epochs()
		r.mem.SetHook(refuseEpochs)
		r.retain()
		expectEqual(t, "the number of segments", r.SegmentCount(), 1)
		if regainsRoom {
			r.mem.SetHook(nil)
			r.retain()
		} else {
			want = want[:2]
		}
		r.open(r.mem.Kill())
		expectMissingStart(t, r.Log, replicaEnd)
		r.expectEpochs(want)
	}
}

func TestFollowerSavesTheEpochsOfTheRecordsThatItTrims(t *testing.T) {
	r := filledReplica(t, mib, func(cfg *LogConfig) { cfg.RetentionBytes = 250_000 })
	r.Log.StartControl().Follow()
	want, stale := r.Epochs(), []EpochEntry{{Epoch: 0, Start: 0}}
	check(t, durable.WriteFile(r.mem, filepath.Join(r.Path(), checkpoint.EpochsFile), checkpoint.FormatEpochs(stale)))
	r.epochs.Saved = stale
	r.mem.SetHook(noRoomFor("create", segment.SnapshotSuffix)) // The trim's flush then postpones the epochs too.
	r.retain()
	r.open(r.mem.Kill())
	expectMissingStart(t, r.Log, 17)
	r.expectEpochs(want)
}

func TestTruncationOnAFullVolumeKeepsTheEpochsOfDroppedRecords(t *testing.T) {
	r := shortFollower(t)
	r.mem.SetHook(refuseEpochs)
	check(t, r.TruncateTo(25))
	want := r.Epochs()
	r.open(r.mem.Kill())
	expectMissingStart(t, r.Log, 20)
	r.expectEpochs(want)
}

func TestRebuildOfStaleEpochsKeepsThoseOfDroppedRecords(t *testing.T) {
	r := shortFollower(t)
	check(t, r.Roll())
	want := r.Epochs()
	closeStore(t, r.store, 1)
	check(t, durable.WriteFile(r.mem, filepath.Join(r.Path(), checkpoint.EpochsFile), checkpoint.FormatEpochs(want[:3])))
	r.open(r.mem.Kill())
	expectMissingStart(t, r.Log, 20)
	r.expectEpochs(want)
}

func TestTruncationIntoDroppedRecordsKeepsTheDecidedStart(t *testing.T) {
	r := shortFollower(t)
	check(t, r.TruncateTo(15))
	r.expectStart(0, 0)
	expectEqual(t, "the log end offset", r.LEO(), 0)
}

// moveDroppedLog moves a follower's log of which retention has dropped all records. It returns the result of the swap.
func moveDroppedLog(t *testing.T, hook func(vfs.Op) error) (*mover, error) {
	w := moved(t)
	cfg := w.log.Config()
	cfg.RetentionBytes = 0
	w.log.SetConfig(cfg)
	w.log.StartControl().Follow()
	w.log.owner.space.total.Store(1 << 30)
	check(t, w.log.Roll())
	_, err := w.log.Retain(w.log.LEO())
	check(t, err)
	future, err := w.store.CreateFuture(crashTP, w.store.dirs[1])
	check(t, err)
	check(t, future.TruncateFullyAndStartAt(w.log.LogStartOffset()))
	w.fs.SetHook(hook)
	return w, w.finish(future)
}

func TestMoveKeepsTheEpochsOfDroppedRecords(t *testing.T) {
	for name, c := range map[string]struct {
		hook func(vfs.Op) error
		want error
	}{
		"with room":    {nil, nil},
		"without room": {refuseEpochs, errNoSpace},
	} {
		t.Run(name, func(t *testing.T) {
			w, err := moveDroppedLog(t, c.hook)
			if !errors.Is(err, c.want) {
				t.Fatalf("the move ends with %v, want %v", err, c.want)
			}
			restarted, err := w.killed()
			check(t, err)
			expectMissingStart(t, restarted.log, w.log.LEO())
			expectEqual(t, "the first record's leader epoch", restarted.log.EpochFor(0), 1)
		})
	}
}
