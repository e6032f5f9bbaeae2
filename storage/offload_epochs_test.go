package storage

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/klamm/klamm/internal/logfile/durable"
	"github.com/klamm/klamm/storage/internal/checkpoint"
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
