package storage

import (
	"errors"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/vfs"
)

// unsyncedStore returns a store of n logs, each with two unsynced segments of one record.
func unsyncedStore(t *testing.T, n int32) (*vfs.Mem, *Store) {
	mem := vfs.NewMem()
	s := openStore(t, mem, formatDirs(t, mem, "/a"), storeConfig())
	s.volumeSyncLogs = min(s.volumeSyncLogs, int(n))
	for i := range n {
		l, err := s.Create(tp("x", i), protocol.UUID{1}, nil)
		check(t, err)
		appendTest(t, l, record(t, "a"), 1)
		check(t, l.Roll())
		appendTest(t, l, record(t, "b"), 2)
	}
	return mem, s
}

// storedFiles returns the contents of the files below a directory, by path.
func storedFiles(t *testing.T, fsys vfs.FS, dir string) map[string]string {
	files := map[string]string{}
	entries, err := fsys.ReadDir(dir)
	check(t, err)
	for _, e := range entries {
		if path := filepath.Join(dir, e.Name); e.IsDir {
			maps.Copy(files, storedFiles(t, fsys, path))
		} else if e.Name != metaPropertiesFile {
			data, err := vfs.ReadFile(fsys, path)
			check(t, err)
			files[path] = string(data)
			if strings.HasSuffix(path, "offset-checkpoint") { // its lines have no order
				files[path] = strings.Join(slices.Sorted(strings.Lines(string(data))), "")
			}
		}
	}
	return files
}

// filesAfterSingleSyncs returns what a shutdown of unsyncedStore leaves if it syncs each file.
func filesAfterSingleSyncs(t *testing.T, n int32) map[string]string {
	mem, s := unsyncedStore(t, n)
	s.dirs[0].volume = nil
	closeStore(t, s, 1)
	return storedFiles(t, mem.Crash(nil), "/a")
}

func TestManyLogsShareTwoSyncs(t *testing.T) {
	mem, s := unsyncedStore(t, volumeSyncLogs)
	var c changes
	c.watch(mem)
	closeStore(t, s, 1)
	if c.other["syncfs"] != 2 || c.syncs() > 10 {
		t.Errorf("the shutdown took %v, and elsewhere %v", c.logs, c.other)
	}
	if !maps.Equal(storedFiles(t, mem.Crash(nil), "/a"), filesAfterSingleSyncs(t, volumeSyncLogs)) {
		t.Error("the files differ from those of a shutdown that syncs each file")
	}
}

// After a power cut, a derived file is whole and has its records, and the mark has everything.
func TestVolumeSyncOrder(t *testing.T) {
	want := filesAfterSingleSyncs(t, 2)
	for cut, done := 1, false; !done; cut++ {
		mem, s := unsyncedStore(t, 2)
		mem.CutPowerAt(mem.Ops() + cut)
		err := s.Close(1, nil)
		if done = err == nil; !done && !errors.Is(err, vfs.ErrPowerCut) {
			t.Fatalf("cut %d: %v", cut, err)
		}
		for seed := range uint64(8) {
			got := storedFiles(t, mem.Crash(rand.New(rand.NewPCG(seed, uint64(cut)))), "/a")
			_, clean := got["/a/"+cleanShutdownFile]
			derived := false
			for path := range got {
				derived = derived || strings.HasSuffix(path, "index") || strings.HasSuffix(path, ".snapshot") || strings.HasSuffix(path, "checkpoint")
			}
			for path, content := range want {
				found, ok := got[path]
				if needed := done || clean || derived && (ok || strings.HasSuffix(path, ".log")); needed && (!ok || found != content) {
					t.Fatalf("cut %d, seed %d: %s is missing or incomplete", cut, seed, path)
				}
			}
		}
	}
}

func TestFailuresDuringVolumeSync(t *testing.T) {
	for _, c := range []struct {
		kind  string
		call  int
		err   error
		clean bool
	}{
		{"syncfs", 1, syscall.EIO, true},
		{"syncfs", 2, syscall.EIO, true},
		{"syncfs", 1, syscall.ENOSPC, true},
		{"syncfs and sync", 1, syscall.EIO, false},
		{"write", 1, syscall.EIO, false},
		{"rename", 1, syscall.EIO, false},
		{"write", 2, syscall.ENOSPC, true},
		{"rename", 2, syscall.ENOSPC, true},
	} {
		mem, s := unsyncedStore(t, 2)
		calls := map[string]int{}
		mem.SetHook(func(op vfs.Op) error {
			if calls[op.Kind]++; slices.Contains(strings.Fields(c.kind), op.Kind) && calls[op.Kind] == c.call {
				return c.err
			}
			return nil
		})
		err := s.Close(1, nil)
		left := mem.Crash(nil)
		s = openStore(t, left, openDirs(t, left, "/a"), storeConfig())
		if d := s.dirs[0]; d.clean != c.clean || (err == nil) != c.clean || (len(d.recoveryPoints) > 0) != c.clean {
			t.Errorf("%v: Close returned %v, clean is %t, the recovery points are %v", c, err, d.clean, d.recoveryPoints)
		}
		for i := range int32(2) {
			if l, ok := s.Get(tp("x", i)); c.clean && (!ok || len(values(t, l, 0)) != 2) {
				t.Errorf("%v: partition %d has lost records", c, i)
			}
		}
	}
}

// volumeWithout is a volume on which one path is a link to another disk.
type volumeWithout struct {
	vfs.Volume
	path string
}

func (v volumeWithout) Contains(path string) bool { return path != v.path }

func TestLinkedReplicaSyncsItsOwnFiles(t *testing.T) {
	for _, path := range []string{"/a/x-1", "/a/x-1/00000000000000000001.log"} {
		mem, s := unsyncedStore(t, 3)
		s.dirs[0].volume = volumeWithout{s.dirs[0].volume, path}
		synced := map[string]int{}
		mem.SetHook(func(op vfs.Op) error {
			if op.Kind == "sync" && filepath.Ext(op.Path) == ".log" {
				synced[filepath.Dir(op.Path)]++
			}
			return nil
		})
		closeStore(t, s, 1)
		if want := map[string]int{"/a/x-1": 2}; !maps.Equal(synced, want) {
			t.Errorf("with a link at %s, the synced segments are %v, want %v", path, synced, want)
		}
	}
}
