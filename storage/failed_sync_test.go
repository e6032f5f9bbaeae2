package storage

import (
	"errors"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/internal/checkpoint"
	"github.com/klamm/klamm/storage/vfs"
)

func TestFlushAfterAFailedSyncAndARestartIsDurable(t *testing.T) {
	for _, failing := range []string{segment.LogSuffix, checkpoint.PartitionMetadataFile} {
		r := emptyReplica(t)
		appendTest(t, r.Log, record(t, "before"), 0)
		r.mem.SetHook(func(op vfs.Op) error {
			if op.Kind == "sync" && strings.HasSuffix(op.Path, failing) {
				return syscall.EIO
			}
			return nil
		})
		if err := r.Flush(1); !errors.Is(err, protocol.ErrKafkaStorageError) {
			t.Fatalf("the flush returns %v", err)
		}
		r.open(r.mem.Kill())
		appendTest(t, r.Log, record(t, "after"), 0)
		check(t, r.Flush(2))
		r.open(r.mem.Crash(nil))
		if r.Log == nil || r.TopicID() != (protocol.UUID{1}) || !slices.Equal(values(t, r.Log, 0), []string{"before", "after"}) {
			t.Errorf("a failed sync of %s has lost flushed records", failing)
		}
	}
}

func TestRecoveryWritesOnlyTheUnsyncedBytesAgain(t *testing.T) {
	r := fullReplica(t)
	for _, wanted := range []int{0, 1} {
		mem, writes := r.mem.Kill(), 0
		mem.SetHook(func(op vfs.Op) error {
			if op.Kind == "write" && strings.HasSuffix(op.Path, segment.LogSuffix) {
				writes++
			}
			return nil
		})
		if r.open(mem); writes != wanted {
			t.Errorf("recovery has written %d times, want %d", writes, wanted)
		}
		appendTest(t, r.Log, record(t, "unsynced"), 9)
		appendTest(t, r.Log, record(t, "unsynced"), 9)
	}
}

func TestZerosAtTheEndOfALogAreNoTornWrite(t *testing.T) {
	for isUnwritten, tail := range map[bool][]byte{true: make([]byte, 100), false: replicaBatch(t, replicaEnd)[:100]} {
		r := fullReplica(t)
		r.edit(20, func(data []byte) []byte { return append(data, tail...) })
		if r.open(r.mem.Kill()); !r.Recovery().Cut || r.Recovery().Unwritten != isUnwritten {
			t.Errorf("got %+v, want Unwritten to be %t", r.Recovery(), isUnwritten)
		}
	}
}

func TestFlushAfterACrashSyncsTheNameOfASegmentThatThePreviousProcessCreated(t *testing.T) {
	r := fullReplica(t)
	closeStore(t, r.store, 1)
	r.open(r.mem.Kill())
	check(t, r.Roll())
	next := replicaBatch(t, replicaEnd)
	next.SetLeaderEpoch(int32(r.EpochFor(replicaEnd - 1))) // A new epoch would make the flush write a file.
	_, err := r.AppendAsFollower(next)
	check(t, err)

	r.open(r.mem.Kill())
	check(t, r.Flush(r.LEO()))
	r.open(r.mem.Crash(nil))
	expectEqual(t, "the log end offset", r.LEO(), replicaEnd+1)
}
