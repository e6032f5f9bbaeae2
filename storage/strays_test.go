package storage

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/klamm/klamm/internal/logfile/durable"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/protocol"
)

func (r *testReplica) onlyStray() Stray {
	r.t.Helper()
	strays, err := r.store.Strays()
	if err != nil || len(strays) != 1 {
		r.t.Fatalf("the strays are %+v: %v", strays, err)
	}
	return strays[0]
}

func setAsideReplica(t *testing.T) (*testReplica, Stray) {
	r := fullReplica(t)
	check(t, r.store.SetAside(tp("t", 0)))
	return r, r.onlyStray()
}

func TestRestoredStrayHasItsRecordsAndIsIncomplete(t *testing.T) {
	r, stray := setAsideReplica(t)
	if stray.TopicID != (protocol.UUID{1}) || stray.RecordBytes != replicaEnd*replicaBatchBytes || stray.Bytes <= stray.RecordBytes {
		t.Errorf("the stray is %+v", stray)
	}
	check(t, r.store.RestoreStray(tp("t", 0), stray))
	r.Log, _ = r.store.Get(tp("t", 0))
	r.expectIntact()
	r.open(r.mem.Crash(nil))
	r.expectIntact()
	expectEqual(t, "incomplete", r.Incomplete(), true)
}

func TestStrayReplacesNoLogAndMayBeGone(t *testing.T) {
	r, stray := setAsideReplica(t)
	created := createTest(t, r.store, 0)
	check(t, r.store.RestoreStray(tp("t", 0), stray))
	if l, _ := r.store.Get(tp("t", 0)); l != created || r.onlyStray().Path != stray.Path {
		t.Error("the stray has replaced a log")
	}

	check(t, RemoveStray(r.mem, stray.Path))
	check(t, r.store.RestoreStray(tp("t", 1), stray))
	_, exists := r.store.Get(tp("t", 1))
	expectEqual(t, "a removed stray is restored", exists, false)
}

func TestStrayKeepsItsNameIfItCannotBeRestored(t *testing.T) {
	for _, failing := range []struct{ kind, path string }{{"create", sidefile.Incomplete.Name}, {"rename", "/d/t-0"}} {
		r, stray := setAsideReplica(t)
		failOps(r.mem, failing.kind, failing.path, syscall.ENOSPC)
		expectError(t, fmt.Sprint("a restore that fails at ", failing), r.store.RestoreStray(tp("t", 0), stray), syscall.ENOSPC)
		expectEqual(t, "the stray", r.onlyStray().Path, stray.Path)
	}
}

func TestLossIsListedUntilItIsReleasedEvenIfItsNoteIsUnreadable(t *testing.T) {
	r := fullReplica(t)
	loss := Loss{Reason: "elected", From: 3, To: 4}
	for cause, want := range map[error]error{syscall.ENOSPC: ErrCopyDoesNotFit, syscall.EIO: syscall.EIO} {
		failOps(r.mem, "create", sidefile.Loss.Name, cause)
		expectError(t, "a note that cannot be written", r.store.NoteLoss(tp("t", 0), r.Log, loss), want)
		expectEqual(t, "the directories after it", fmt.Sprint(dirsOf(t, r.mem, "/d")), "[t-0]")
	}
	r.mem.SetHook(nil)
	check(t, r.store.NoteLoss(tp("t", 0), r.Log, loss))
	r.open(r.mem.Crash(nil))
	loss.Time = testNow.UTC()
	expectEqual(t, "the loss", *r.onlyStray().Loss, loss)

	check(t, durable.WriteFile(r.mem, filepath.Join(r.onlyStray().Path, sidefile.Loss.Name), []byte("{")))
	expectEqual(t, "the reason", r.onlyStray().Loss.Reason, sidefile.Loss.Name+" is unreadable")
	check(t, r.store.ReleaseLoss(r.onlyStray()))
	expectEqual(t, "the directories", fmt.Sprint(dirsOf(t, r.mem.Crash(nil), "/d")), "[t-0]")
}

func TestCorruptFilesOfReplicasAndOfTheMetadataLogAreListed(t *testing.T) {
	r := fullReplica(t)
	metadataLog := protocol.TopicPartition{Topic: protocol.MetadataTopic}
	for _, dir := range []string{metadataLog.String(), "other", "t-0/directory.corrupt"} {
		check(t, r.mem.Mkdir("/d/"+dir))
	}
	for _, dir := range []string{metadataLog.String(), "other", "t-0"} {
		check(t, durable.WriteFile(r.mem, "/d/"+dir+"/1.corrupt", []byte("bytes")))
	}
	files, err := CorruptFiles(r.mem, "/d")
	check(t, err)
	var got []string
	for _, f := range files {
		got = append(got, fmt.Sprint(f.TopicPartition, " ", f.Path, " ", f.TopicID[0], " ", f.Bytes))
	}
	expectEqual(t, "the files", fmt.Sprint(got), "[__cluster_metadata-0 /d/__cluster_metadata-0/1.corrupt 0 5 t-0 /d/t-0/1.corrupt 1 5]")

	_, err = CorruptFiles(r.mem, "/none")
	expectError(t, "the list of a missing directory", err, fs.ErrNotExist)
	_, err = Strays(r.mem, "/none")
	expectError(t, "the strays of a missing directory", err, fs.ErrNotExist)
}
