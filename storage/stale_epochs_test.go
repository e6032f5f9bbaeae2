package storage

import (
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/klamm/klamm/internal/logfile/durable"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/storage/internal/checkpoint"
	"github.com/klamm/klamm/storage/vfs"
)

// reopenWithStaleEpochs restarts a replica with tiering turned on, and with a checkpoint that lacks the later epochs.
func (r *testReplica) reopenWithStaleEpochs() {
	closeStore(r.t, r.store, 1)
	stale := checkpoint.FormatEpochs(r.Epochs()[:2])
	check(r.t, durable.WriteFile(r.mem, filepath.Join(r.Path(), checkpoint.EpochsFile), stale))
	r.openTiered()
}

// offloadAndCrash offloads all records, and restarts the replica after a crash.
func (r *testReplica) offloadAndCrash() {
	r.t.Helper()
	check(r.t, r.Offload(replicaEnd, r.EpochFor(replicaEnd-1)))
	r.open(r.mem.Kill())
	expectEqual(r.t, "the local log start offset", r.LocalLogStartOffset(), replicaEnd)
}

func (r *testReplica) expectEpochs(want []EpochEntry) {
	r.t.Helper()
	if got := r.Epochs(); !slices.Equal(got, want) {
		r.t.Errorf("the log has the epochs %v, want %v", got, want)
	}
}

func TestFlushSavesTheEpochsThatAStartHasRebuilt(t *testing.T) {
	r := fullReplica(t)
	check(t, r.Roll())
	want := string(checkpoint.FormatEpochs(r.Epochs()))
	r.reopenWithStaleEpochs()
	check(t, r.Flush(replicaEnd))
	got := readFile(t, r.mem, filepath.Join(r.Path(), checkpoint.EpochsFile))
	expectEqual(t, "the checkpoint", string(got), want)
}

func TestOffloadSavesTheEpochsThatAStartHasRebuilt(t *testing.T) {
	r := fullReplica(t)
	check(t, r.Roll())
	want := r.Epochs()
	r.reopenWithStaleEpochs()
	r.offloadAndCrash()
	r.expectEpochs(want)
}

func TestOffloadOnAFullVolumeLeavesNoStaleEpochs(t *testing.T) {
	r := fullReplica(t)
	check(t, r.Roll())
	remote := r.Epochs()
	r.reopenWithStaleEpochs()
	r.mem.SetHook(noRoomFor("create", checkpoint.EpochsFile))
	r.offloadAndCrash()
	r.RestoreEpochs(remote)
	r.expectEpochs(remote)
}

func TestOffloadOnAFullVolumeKeepsACorrectEpochCheckpoint(t *testing.T) {
	r := fullReplica(t)
	r.openTiered()
	want := r.Epochs()
	check(t, r.Flush(replicaEnd))
	check(t, r.Roll())
	next := replicaBatch(t, replicaEnd)
	next.SetLeaderEpoch(20) // The checkpoint lacks only this epoch, which stays local.
	_, err := r.AppendAsFollower(next)
	check(t, err)
	want = append(want, EpochEntry{Epoch: 20, Start: replicaEnd})
	r.mem.SetHook(noRoomFor("create", checkpoint.EpochsFile, ".snapshot"))
	r.offloadAndCrash()
	r.expectEpochs(want)
}

// droppingFollower is a follower on a short volume whose retention keeps no record. No flush has saved the leader
// epochs from offset 7 on.
func droppingFollower(t *testing.T) *testReplica {
	r := fullReplica(t)
	check(t, r.TruncateTo(7))
	r.Log.StartControl().Follow()
	r.appendFrom(7)
	check(t, r.Roll())
	r.setRetention(-1, 0)
	r.owner.space.total.Store(1 << 30)
	return r
}

// With the stale epochs, this replica would lead and make its followers truncate the records that it needs.
func TestFollowerSavesTheEpochsOfTheRecordsThatItDrops(t *testing.T) {
	for name, hasRoomFirst := range map[string]bool{"a short volume": true, "only the removal makes room": false} {
		t.Run(name, func(t *testing.T) {
			r := droppingFollower(t)
			want, hasRoom := r.Epochs(), hasRoomFirst
			r.mem.SetHook(func(op vfs.Op) error {
				if hasRoom = hasRoom || strings.HasSuffix(op.Path, segment.LogSuffix); hasRoom {
					return nil
				}
				return noRoomFor("create", checkpoint.EpochsFile)(op)
			})
			r.retain()
			r.open(r.mem.Kill())
			r.expectDamage(0, replicaEnd)
			r.expectEpochs(want)
		})
	}
}

func TestPowerCutWhileAFollowerDropsRecordsLeavesNoStaleEpochs(t *testing.T) {
	for name, hook := range map[string]func(vfs.Op) error{"with room": nil, "without room": noRoomFor("create", checkpoint.EpochsFile)} {
		for step, done := 1, false; !done; step++ {
			r := droppingFollower(t)
			r.mem.SetHook(hook)
			r.mem.CutPowerAt(r.mem.Ops() + step)
			_, err := r.Retain(replicaEnd)
			done = err == nil
			r.open(r.mem.Crash(rand.New(rand.NewPCG(3, uint64(step)))))
			for offset := r.LogStartOffset(); offset < r.LEO(); offset++ {
				if got, want := r.EpochFor(offset), replicaBatch(t, int(offset)).LeaderEpoch(); int32(got) != want {
					t.Fatalf("%s, step %d: offset %d has leader epoch %d, want %d", name, step, offset, got, want)
				}
			}
		}
	}
}

func TestFollowerSavesTheEpochsOfTheRecordsThatItTrims(t *testing.T) {
	r := filledReplica(t, mib, func(cfg *LogConfig) { cfg.RetentionBytes = 250_000 })
	r.Log.StartControl().Follow()
	want, stale := r.Epochs(), []EpochEntry{{Epoch: 0, Start: 0}}
	check(t, durable.WriteFile(r.mem, filepath.Join(r.Path(), checkpoint.EpochsFile), checkpoint.FormatEpochs(stale)))
	r.epochs.Saved = stale
	r.mem.SetHook(noRoomFor("create", segment.SnapshotSuffix)) // The trim's flush postpones the epochs too.
	r.retain()
	r.open(r.mem.Kill())
	if from, to := r.MissingStart(); from != 0 || to != 17 {
		t.Fatalf("the log lacks the offsets from %d to %d, want from 0 to 17", from, to)
	}
	r.expectEpochs(want)
}
