package storage

import (
	"context"
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klamm/klamm/internal/logfile/durable"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/internal/checkpoint"
	"github.com/klamm/klamm/storage/vfs"
)

// contentsOf returns the content of each file in those directories that exist.
func contentsOf(t *testing.T, fs vfs.FS, dirs ...string) map[string]string {
	files := map[string]string{}
	for _, dir := range dirs {
		entries, _ := fs.ReadDir(dir)
		for _, e := range entries {
			files[filepath.Join(dir, e.Name)] = string(readFile(t, fs, dir, e.Name))
		}
	}
	return files
}

func TestDoubtTakesOnlyThatReplicaOffline(t *testing.T) {
	const idFile = "/a/t-0/" + checkpoint.PartitionMetadataFile
	id := protocol.UUID{1}
	write := func(path, content string) func(*vfs.Mem) error {
		return func(mem *vfs.Mem) error { return writeFile(mem, path, []byte(content)) }
	}
	restoreID := write(idFile, string(checkpoint.FormatPartitionMetadata(id)))
	const swapFile = "/a/t-0/00000000000000000000.log" + segment.SwapSuffix
	for name, c := range map[string]struct {
		spoil, mend func(*vfs.Mem) error
		advice      string
	}{
		"missing topic ID":    {func(mem *vfs.Mem) error { return mem.Remove(idFile) }, restoreID, "fsck --repair"},
		"unreadable topic ID": {write(idFile, "garbage"), restoreID, id.String()},
		"unknown version":     {write(idFile, "version: 7\n"), restoreID, "unknown version 7"},
		"damaged swap file":   {write(swapFile, "garbage"), func(mem *vfs.Mem) error { return mem.Remove(swapFile) }, swapFile},
		"diverged copy": {func(mem *vfs.Mem) error {
			opts := smallOptions()
			opts.TopicID = id
			appendTest(t, openTest(t, mem, "/b/t-0", opts), record(t, "other"), 7)
			return nil
		}, func(mem *vfs.Mem) error { return mem.RemoveAll("/b/t-0") }, "/b/t-0"},
	} {
		for _, stop := range []string{"stopped", "killed"} {
			t.Run(name+"/"+stop, func(t *testing.T) {
				mem := vfs.NewMem()
				s := openStore(t, mem, formatDirs(t, mem, "/a", "/b"), storeConfig())
				for partition := range int32(2) {
					l, err := s.Create(tp("t", partition), id, s.dirs[0])
					check(t, err)
					appendTest(t, l, record(t, "deleted"), 1)
					appendTest(t, l, record(t, "kept"), 1)
					check(t, errors.Join(l.AdvanceLogStart(1), l.SaveLogStart()))
				}
				if s.checkpointHighWatermarks(maps.All(map[protocol.TopicPartition]int64{tp("t", 0): 2})); stop == "stopped" {
					closeStore(t, s, 1)
				}
				mem = mem.Kill()
				check(t, c.spoil(mem))
				before := contentsOf(t, mem, "/a/t-0", "/b/t-0")
				for start := range 3 {
					if start > 0 {
						check(t, s.Close(1, maps.All(map[protocol.TopicPartition]int64{tp("t", 1): 2})))
						mem = mem.Kill()
					}
					s = openStore(t, mem, openDirs(t, mem, "/a", "/b"), storeConfig())
					_, err := s.Create(tp("t", 0), id, nil)
					if protocol.CodeOf(err) != protocol.ErrKafkaStorageError || !strings.Contains(err.Error(), c.advice) || !s.Unopened(tp("t", 0)) {
						t.Fatalf("start %d: %v", start, err)
					}
					if other, ok := s.Get(tp("t", 1)); !ok || len(values(t, other, 1)) != 1 {
						t.Fatalf("start %d: the other replica is not served", start)
					}
					if !maps.Equal(before, contentsOf(t, mem, "/a/t-0", "/b/t-0")) {
						t.Fatalf("start %d: the replica's files have changed", start)
					}
				}
				check(t, c.mend(mem))
				l, err := s.Create(tp("t", 0), id, nil)
				check(t, err)
				if l.LogStartOffset() != 1 || s.HighWatermark(tp("t", 0)) != 2 || len(values(t, l, 1)) != 1 || l.Incomplete() {
					t.Errorf("after the fix: offsets %d to %d, high watermark %d", l.LogStartOffset(), l.LEO(), s.HighWatermark(tp("t", 0)))
				}
			})
		}
	}
}

func TestDeletionKeepsAReplicaInDoubt(t *testing.T) {
	r := fullReplica(t)
	check(t, r.mem.Remove(r.path+"/"+checkpoint.PartitionMetadataFile))
	r.open(r.mem.Kill())
	check(t, r.store.Delete(tp("t", 0)))
	if strays, err := Strays(r.mem, "/d"); err != nil || len(strays) != 1 {
		t.Fatalf("strays %v, %v", strays, err)
	}
	if l, err := r.store.Create(tp("t", 0), protocol.UUID{2}, nil); err != nil || l.LEO() != 0 {
		t.Fatalf("a new topic of the name: %v", err)
	}
}

func TestReplicaThatItsOperatorHasRemovedIsNotRecreatedAfterAFailedLookup(t *testing.T) {
	r := fullReplica(t)
	check(t, r.mem.Remove(r.path+"/"+checkpoint.PartitionMetadataFile))
	fsys := &unreadableFS{Mem: r.mem.Kill()}
	s := openStore(t, fsys, openDirs(t, fsys, "/d"), r.cfg)
	check(t, fsys.RemoveAll(r.path))

	fsys.fails = func(kind, path string) bool { return kind == "stat" && path == r.path }
	_, err := s.Create(tp("t", 0), protocol.UUID{1}, nil)
	expectError(t, "the creation while the lookup fails", err, protocol.ErrKafkaStorageError)
	fsys.fails = nil
	l, err := s.Create(tp("t", 0), protocol.UUID{1}, nil)
	check(t, err)
	expectEqual(t, "the end of the new log", l.LEO(), 0)
}

func TestDeletionFreesAFullVolumeOfAReplicaThatCouldNotBeOpened(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := emptyReplica(t)
		closeStore(t, r.store, 1)
		mem := r.mem.Kill()
		check(t, segment.RemoveFiles(mem, r.path, 0))
		failOps(mem, "create", segment.LogSuffix, syscall.ENOSPC)
		r.cfg.Now = time.Now
		s := openStore(t, mem, openDirs(t, mem, "/d"), r.cfg)
		if !s.Unopened(tp("t", 0)) {
			t.Fatal("the replica is open")
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go s.runDeletions(ctx)
		synctest.Wait()

		check(t, s.Delete(tp("t", 0)))
		time.Sleep(2 * time.Minute)
		entries, err := mem.ReadDir("/d")
		if err != nil || slices.ContainsFunc(entries, func(e vfs.Entry) bool { return e.IsDir }) {
			t.Errorf("the log directory has %v: %v", entries, err)
		}
	})
}

func TestRemainsOfAFailedCreationAreOpenedAfterACleanShutdown(t *testing.T) {
	r := emptyReplica(t)
	closeStore(t, r.store, 1)
	mem := r.mem.Kill()
	check(t, writeFile(mem, "/d/t-0/"+checkpoint.PartitionMetadataFile, []byte("version: 0\ntopic_id: ")))
	if r.open(mem); r.Log == nil {
		t.Error("a replica that has never had a record stays offline")
	}
}

func TestDirectoryThatAPowerLossHasEmptiedIsOpenedByEveryStart(t *testing.T) {
	r := emptyReplica(t)
	check(t, writeFile(r.mem, "/d/"+checkpoint.LogStartOffsetFile, []byte("0\n1\nt 0 3\n")))
	check(t, durable.Remove(r.mem, sidefile.LogStarts.Path("/d")))
	check(t, errors.Join(r.mem.RemoveAll(r.path), r.mem.Mkdir(r.path)))
	for start := range 2 {
		if r.open(r.mem.Kill()); r.Log == nil {
			t.Fatalf("start %d keeps the replica offline", start)
		}
	}
}

func TestEmptyLogWithoutATopicIDIsOpened(t *testing.T) {
	r := emptyReplica(t)
	mem := r.mem.Kill()
	check(t, mem.Remove("/d/t-0/"+checkpoint.PartitionMetadataFile))
	if r.open(mem); r.Log == nil {
		t.Error("a creation that a crash has interrupted keeps the replica offline")
	}
}
