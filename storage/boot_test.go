package storage

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/internal/logfile/bootfile"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/internal/checkpoint"
	"github.com/klamm/klamm/storage/vfs"
)

func TestBootSurvivesAPowerCutAndCountsOnlyWithoutExceptions(t *testing.T) {
	r := emptyReplica(t)
	if boot, ok := r.owner.LastBoot(); ok {
		t.Errorf("a new directory records %+v", boot)
	}
	check(t, r.owner.SaveBoot(Boot{"b", 7}))
	mem := r.mem.Crash(nil)
	expectEqual(t, "has recovery points", slices.Contains(fileNames(t, mem, "/d"), checkpoint.RecoveryPointFile), true)
	d := openDirs(t, mem, "/d")[0]
	boot, _ := d.LastBoot()
	expectEqual(t, "the boot", boot, Boot{"b", 7})

	check(t, d.SaveBootRecord(bootfile.Record{BootID: "c", BrokerEpoch: 8, Except: []string{"x"}}))
	boot, _ = d.LastBoot()
	expectEqual(t, "the boot with an exception", boot, Boot{"c", -1})

	failOps(mem, "create", sidefile.Boot.Name, syscall.EIO)
	expectError(t, "a failed write", d.SaveBoot(Boot{"d", 9}), syscall.EIO)
	check(t, d.Err())
}

func TestShortLogsEndBelowACheckpoint(t *testing.T) {
	for name, c := range map[string]struct {
		lose           func(*testReplica) error
		short, missing string
	}{
		"nothing":       {func(*testReplica) error { return nil }, "map[]", "map[]"},
		"the directory": {func(r *testReplica) error { return r.mem.RemoveAll(r.Path()) }, "map[t-0:30]", "map[t-0:true]"},
		"the topic ID":  {func(r *testReplica) error { return r.mem.Remove("/d/t-0/" + checkpoint.PartitionMetadataFile) }, "map[t-0:30]", "map[t-0:true]"},
		"the last batch": {func(r *testReplica) error {
			r.edit(20, func(p []byte) []byte { return p[:len(p)-10] })
			return r.mem.Remove("/d/.kafka_cleanshutdown")
		}, "map[t-0:30]", "map[]"},
	} {
		r := fullReplica(t)
		closeStore(t, r.store, 1)
		check(t, c.lose(r))
		r.open(r.mem)
		expectEqual(t, "the short logs without "+name, fmt.Sprint(r.store.ShortLogs()), c.short)
		expectEqual(t, "the missing logs without "+name, fmt.Sprint(r.store.MissingLogs()), c.missing)
	}
}

func TestOpeningAStoreRecordsItsMissingLogs(t *testing.T) {
	// A replica without its topic ID stays unopened, and has lost nothing.
	for removed, want := range map[string]bool{"/d/t-0": true, "/d/t-0/" + checkpoint.PartitionMetadataFile: false} {
		r := fullReplica(t)
		check(t, r.owner.SaveBoot(Boot{"b", 1}))
		closeStore(t, r.store, 1)
		check(t, r.mem.RemoveAll(removed))
		r.open(r.mem)
		record, _ := bootfile.Read(r.mem.Crash(nil), "/d")
		expectEqual(t, "is missing without "+removed, record.WasMissing(tp("t", 0)), want)
		expectEqual(t, "the shutdown is still known", record.IsSynced && record.BrokerEpoch == 1, true)
	}
}

func TestLogStaysMissingUntilAllItsRecordsAreBack(t *testing.T) {
	const aside = "/d/t-0.0123456789abcdef0123456789abcdef-stray"
	for removedBytes, want := range map[int]bool{0: false, 10: true} {
		r := fullReplica(t)
		check(t, r.owner.SaveBoot(Boot{"b", 1}))
		closeStore(t, r.store, 1)
		r.edit(20, func(p []byte) []byte { return p[:len(p)-removedBytes] })
		check(t, r.mem.Rename("/d/t-0", aside))
		r.open(r.mem)
		closeStore(t, r.store, -1)
		check(t, r.mem.Rename(aside, "/d/t-0"))
		check(t, r.mem.Remove("/d/.kafka_cleanshutdown"))
		r.open(r.mem)
		record, _ := r.owner.BootRecord()
		expectEqual(t, fmt.Sprint("is missing without ", removedBytes, " bytes"), record.WasMissing(tp("t", 0)), want)
	}
}

func TestListOfFlushedTopicsNeverOutlivesAFailedChange(t *testing.T) {
	r := emptyReplica(t)
	listed := func() string { return fmt.Sprint(openDirs(t, r.mem.Crash(nil), "/d")[0].FlushedTopics()) }
	const none = "{0 []} false"
	both := FlushedTopics{7, []string{"a", "b"}}
	expectEqual(t, "the first list", listed(), none)
	check(t, r.owner.SaveFlushedTopics(both))
	expectEqual(t, "the list", listed(), "{7 [a b]} true")
	check(t, r.owner.SaveFlushedTopics(FlushedTopics{}))
	expectEqual(t, "the empty list", listed(), none)

	check(t, r.owner.SaveFlushedTopics(both))
	failOps(r.mem, "create", sidefile.Flushed.Name, syscall.ENOSPC)
	expectError(t, "a change on a full volume", r.owner.SaveFlushedTopics(FlushedTopics{7, []string{"a"}}), syscall.ENOSPC)
	expectEqual(t, "the list after it", listed(), none)
	check(t, r.owner.Err())

	failOps(r.mem, "remove", sidefile.Flushed.Name, syscall.EIO)
	check(t, r.owner.SaveFlushedTopics(both))
	expectError(t, "a failed removal", r.owner.SaveFlushedTopics(FlushedTopics{}), syscall.EIO)
	expectError(t, "the directory", r.owner.Err(), protocol.ErrKafkaStorageError)
}

func TestFlushAllMakesEvenAnEmptyLogDurable(t *testing.T) {
	for records := range 2 {
		r := emptyReplica(t)
		for range records {
			appendTest(t, r.Log, record(t, "v"), 0)
		}
		check(t, r.FlushAll())
		if r.open(r.mem.Crash(nil)); r.Log == nil || r.LEO() != int64(records) {
			t.Errorf("a log with %d records has not survived a power cut", records)
		}
	}
}

func TestChangeOfADirectorysIdentityKeepsTheRest(t *testing.T) {
	mem := vfs.NewMem()
	want := MetaProperties{ClusterID: "c", NodeID: 0, DirectoryID: protocol.UUID{1}}
	check(t, Format(mem, "/d", want, now()))
	expect := func(version MetaVersion) {
		t.Helper()
		meta, err := ReadMetaProperties(mem, "/d")
		check(t, err)
		expectEqual(t, "the properties", meta, want)
		expectEqual(t, "the version", metaVersionOf(readFile(t, mem, "/d", metaPropertiesFile)), version)
	}
	check(t, RequireTiering(mem, "/d", true, now()))
	want.DirectoryID = protocol.UUID{2}
	check(t, SetDirectoryID(mem, "/d", want.DirectoryID, now()))
	expect(MetaTiered)

	ops := mem.Ops()
	check(t, RequireTiering(mem, "/d", true, now()))
	expectEqual(t, "the writes for an unchanged version", mem.Ops()-ops, 0)
	check(t, RequireTiering(mem, "/d", false, now()))
	expect(MetaPlain)

	expectError(t, "a new ID for no directory", SetDirectoryID(mem, "/none", protocol.UUID{3}, now()), fs.ErrNotExist)
	expectError(t, "a new version for no directory", RequireTiering(mem, "/none", true, now()), fs.ErrNotExist)
}

func TestCheckpointsNameTheLogsSoonAfterTheyChange(t *testing.T) {
	remove := func(r *testReplica) error { return r.mem.RemoveAll("/d/new-0") }
	for name, c := range map[string]struct {
		change, afterKill func(*testReplica) error
		missing           string
	}{
		"a new log that is removed by hand": {func(r *testReplica) error { return settle(createLog(r, 0)) }, remove, "map[new-0:0]"},
		"the same beside steady creations":  {createLogsSteadily, remove, "map[new-0:0]"},
		"a deleted log":                     {func(r *testReplica) error { return settle(r.store.Delete(tp("t", 0))) }, nil, "map[]"},
		"a log that is set aside":           {func(r *testReplica) error { return settle(r.store.SetAside(tp("t", 0))) }, nil, "map[]"},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := fullReplica(t)
			check(t, r.owner.SaveBoot(Boot{"b", 1}))
			ctx, stop := context.WithCancel(t.Context())
			go r.store.Run(ctx, nil)
			time.Sleep(time.Second)
			check(t, c.change(r))
			stop()
			synctest.Wait()
			if r.mem = r.mem.Kill(); c.afterKill != nil {
				check(t, c.afterKill(r))
			}
			r.open(r.mem)
			record, _ := bootfile.Read(r.mem, "/d")
			expectEqual(t, "the missing logs after "+name, fmt.Sprint(record.Missing), c.missing)
			expectEqual(t, "the short logs after "+name, len(r.store.ShortLogs()), 0)
		})
	}
}

func settle(err error) error {
	time.Sleep(100 * time.Millisecond)
	return err
}

func createLog(r *testReplica, partition int32) error {
	_, err := r.store.Create(tp("new", partition), protocol.UUID{9}, nil)
	return err
}

func createLogsSteadily(r *testReplica) (err error) {
	for partition := range int32(30) {
		err = errors.Join(err, createLog(r, partition))
		time.Sleep(20 * time.Millisecond)
	}
	return err
}

func TestEmptyLogThatTheStoreHasRetiredJustBeforeAKillIsNotMissing(t *testing.T) {
	for name, retire := range map[string]func(*Store, protocol.TopicPartition) error{
		"deleted": func(s *Store, tp protocol.TopicPartition) error { return s.Delete(tp) },
		"set aside by an earlier release": func(s *Store, tp protocol.TopicPartition) error {
			l, _ := s.take(tp)
			return s.setAside(l, tp)
		},
	} {
		r := emptyReplica(t)
		check(t, r.owner.SaveBoot(Boot{"b", 1}))
		check(t, r.store.checkpointNames(r.owner))
		check(t, retire(r.store, tp("t", 0)))
		r.open(r.mem.Kill())
		record, _ := bootfile.Read(r.mem, "/d")
		expectEqual(t, "the missing logs after one was "+name, len(record.Missing), 0)
	}
}

func TestKillWhileLogsAreSetAsideLeavesNoLoss(t *testing.T) {
	killAtEachStep(t, (*Store).SetAsideAll, func(r *testReplica, step string) {
		record, _ := bootfile.Read(r.mem, "/d")
		expectEqual(t, "the missing logs "+step, len(record.Missing), 0)
		expectEqual(t, "the short logs "+step, len(r.store.ShortLogs()), 0)
	})
}

func TestLogWhoseDeletionIsInterruptedKeepsItsStart(t *testing.T) {
	killAtEachStep(t, (*Store).Delete, func(r *testReplica, step string) {
		if r.Log != nil {
			expectEqual(t, "the log start offset "+step, r.LogStartOffset(), 4)
		}
	})
}

// killAtEachStep removes an empty log, and a log with the offsets 4 to 29 that all checkpoints name. It verifies the
// store that opens after a kill before each file operation, and after the last.
func killAtEachStep(t *testing.T, remove func(*Store, ...protocol.TopicPartition) error, verify func(r *testReplica, step string)) {
	for allowedOps, wasKilled := 0, true; wasKilled; allowedOps++ {
		r := fullReplica(t)
		r.mu.Lock()
		r.decideStartLocked(4)
		r.mu.Unlock()
		check(t, errors.Join(createLog(r, 0), r.owner.SaveBoot(Boot{"b", 1}), r.FlushAll(), r.SaveLogStart()))
		check(t, errors.Join(r.store.checkpointNames(r.owner), r.owner.raiseHighWatermark(tp("t", 0), 30)))
		ops := 0
		r.mem.SetHook(func(vfs.Op) error {
			if ops++; ops > allowedOps {
				return syscall.EIO
			}
			return nil
		})
		_ = remove(r.store, tp("t", 0), tp("new", 0)) // A killed process returns nothing.
		wasKilled = ops > allowedOps
		r.open(r.mem.Kill())
		step := fmt.Sprintf("after %d operations", allowedOps)
		if r.Log != nil {
			expectEqual(t, "the removal was interrupted "+step, wasKilled, true)
			expectEqual(t, "the log end offset "+step, r.LEO(), 30)
		}
		verify(r, step)
	}
}

func TestEmptyLogIsMissingAfterAKillUntilItIsPutBack(t *testing.T) {
	r := emptyReplica(t)
	check(t, r.owner.SaveBoot(Boot{"b", 1}))
	check(t, r.store.checkpointNames(r.owner))
	for _, step := range []struct {
		from, to  string
		isMissing bool
	}{{"/d/t-0", "/d/later-0", true}, {"/d/later-0", "/d/t-0", false}} {
		mem := r.mem.Kill()
		check(t, mem.Rename(step.from, step.to))
		r.open(mem)
		record, _ := bootfile.Read(mem, "/d")
		expectEqual(t, "is missing in "+step.to, record.WasMissing(tp("t", 0)), step.isMissing)
	}
}

func TestLogThatWasEmptyAtACleanShutdownHasLostNothing(t *testing.T) {
	r := emptyReplica(t)
	check(t, r.owner.SaveBoot(Boot{"b", 1}))
	closeStore(t, r.store, 1)
	check(t, r.mem.RemoveAll(r.Path()))
	r.open(r.mem)
	record, _ := bootfile.Read(r.mem, "/d")
	expectEqual(t, "the missing logs", len(record.Missing), 0)
}
