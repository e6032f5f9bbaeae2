package storage

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/internal/checkpoint"
	"github.com/klamm/klamm/storage/vfs"
)

// unreadableFS returns EIO from those operations that change nothing and that its function selects.
type unreadableFS struct {
	*vfs.Mem
	mu    sync.Mutex
	fails func(kind, path string) bool
}

func (u *unreadableFS) maybeFail(kind, path string) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.fails != nil && u.fails(kind, path) {
		return &fs.PathError{Op: kind, Path: path, Err: syscall.EIO}
	}
	return nil
}

func (u *unreadableFS) Stat(path string) (vfs.Info, error) {
	if err := u.maybeFail("stat", path); err != nil {
		return vfs.Info{}, err
	}
	return u.Mem.Stat(path)
}

func (u *unreadableFS) ReadDir(path string) ([]vfs.Entry, error) {
	if err := u.maybeFail("readdir", path); err != nil {
		return nil, err
	}
	return u.Mem.ReadDir(path)
}

func (u *unreadableFS) Space(path string) (total, usable int64, err error) {
	if err := u.maybeFail("statfs", path); err != nil {
		return 0, 0, err
	}
	return u.Mem.Space(path)
}

func (u *unreadableFS) Open(path string) (vfs.File, error) { return u.open(u.Mem.Open, path) }

func (u *unreadableFS) OpenWrite(path string) (vfs.File, error) { return u.open(u.Mem.OpenWrite, path) }

func (u *unreadableFS) open(open func(string) (vfs.File, error), path string) (vfs.File, error) {
	if err := u.maybeFail("open", path); err != nil {
		return nil, err
	}
	f, err := open(path)
	if err != nil {
		return nil, err
	}
	return unreadableFile{f, u, path}, nil
}

type unreadableFile struct {
	vfs.File
	fs   *unreadableFS
	path string
}

func (f unreadableFile) ReadAt(p []byte, off int64) (int, error) {
	if err := f.fs.maybeFail("read", f.path); err != nil {
		return 0, err
	}
	return f.File.ReadAt(p, off)
}

// recoveredState describes all that a start has decided about a replica's records.
func recoveredState(r *testReplica) string {
	if r.Log == nil {
		return "the replica is offline"
	}
	var kept []uint32
	for _, name := range fileNames(r.t, r.mem, r.Path()) {
		if strings.HasSuffix(name, segment.CorruptSuffix) {
			kept = append(kept, crc32.ChecksumIEEE(readFile(r.t, r.mem, r.Path(), name)))
		}
	}
	slices.Sort(kept)
	// A start that is repeated may save the same bytes twice.
	return fmt.Sprintf("offsets %d to %d, damage %v, incomplete %t, .corrupt files %x",
		r.LogStartOffset(), r.LEO(), r.Damage(), r.Incomplete(), slices.Compact(kept))
}

// damagedReplicas are the states in which recovery must choose between a truncation and a repair.
var damagedReplicas = map[string]func(r *testReplica){
	"last synced batch is changed": func(r *testReplica) { r.flip(replicaEnd-1, 100, 1) },
	"last unsynced batch is changed": func(r *testReplica) {
		appendUnsynced(r, 1)
		changeUnsynced(r, 0)
	},
	"unsynced batch is changed": func(r *testReplica) {
		appendUnsynced(r, 3)
		changeUnsynced(r, 1)
	},
	"earlier recovery has kept bytes of the same position": func(r *testReplica) {
		appendUnsynced(r, 1)
		changeUnsynced(r, 0)
		name := fmt.Sprintf("%s.0%s", r.file(replicaEnd, segment.LogSuffix), segment.CorruptSuffix)
		check(r.t, writeFile(r.mem, name, []byte("the only copy")))
	},
	"last batches are missing": func(r *testReplica) {
		closeStore(r.t, r.store, 1) // It leaves a producer snapshot at the end.
		check(r.t, r.mem.Remove(filepath.Join("/d", cleanShutdownFile)))
		r.edit(20, func(data []byte) []byte { return data[:5*replicaBatchBytes] })
	},
	"last batch is torn": func(r *testReplica) {
		r.edit(20, func(data []byte) []byte { return append(data, replicaBatch(r.t, replicaEnd)[:100]...) })
	},
	"closed segment is missing": func(r *testReplica) { check(r.t, r.mem.Remove(r.file(10, segment.LogSuffix))) },
}

// appendUnsynced begins a segment at replicaEnd.
func appendUnsynced(r *testReplica, batches int) {
	check(r.t, r.Roll())
	for i := range batches {
		_, err := r.AppendAsFollower(replicaBatch(r.t, replicaEnd+i))
		check(r.t, err)
	}
}

func changeUnsynced(r *testReplica, index int) {
	r.edit(replicaEnd, func(data []byte) []byte {
		data[index*replicaBatchBytes+100] ^= 1
		return data
	})
}

// afterEachFailedRead fails each read, open or stat of a start in turn, and passes the replica to the callback.
// If the error has taken the replica offline, it first starts again without errors.
func afterEachFailedRead(r *testReplica, compare func(failed string, restarted *testReplica)) {
	for n := 1; ; n++ {
		disk := &unreadableFS{Mem: r.mem.Kill()}
		dirs, left, failed := openDirs(r.t, disk, "/d"), n, ""
		disk.fails = func(kind, path string) bool {
			if left--; left == 0 {
				failed = fmt.Sprintf("operation %d, %s %s", n, kind, path)
			}
			return left == 0
		}
		store, err := OpenStore(r.t.Context(), disk, dirs, r.cfg, zerolog.Nop())
		check(r.t, err)
		if failed == "" {
			return
		}
		restarted := &testReplica{t: r.t, mem: disk.Mem, cfg: r.cfg}
		if restarted.Log, _ = store.Get(tp("t", 0)); restarted.Log == nil || restarted.Err() != nil {
			restarted.open(disk.Kill())
		}
		compare(failed, restarted)
	}
}

func TestFailedReadDoesNotChangeWhatRecoveryKeeps(t *testing.T) {
	for name, spoil := range damagedReplicas {
		t.Run(name, func(t *testing.T) {
			r := fullReplica(t)
			spoil(r)
			undisturbed := &testReplica{t: t, cfg: r.cfg}
			undisturbed.open(r.mem.Kill())
			want := recoveredState(undisturbed)
			afterEachFailedRead(r, func(failed string, restarted *testReplica) {
				if got := recoveredState(restarted); got != want {
					t.Errorf("after a failed %s:\n got %s\nwant %s", failed, got, want)
				}
			})
		})
	}
}

func TestFailedReadDoesNotMakeCompactionPassForAPowerLoss(t *testing.T) {
	r := fullReplica(t, 4)
	r.edit(0, func(data []byte) []byte { return data[:len(data)-replicaBatchBytes] })
	for _, suffix := range []string{segment.IndexSuffix, segment.TimeIndexSuffix} {
		check(t, r.mem.Remove(r.file(0, suffix)))
	}
	check(t, writeFile(r.mem, filepath.Join("/d", checkpoint.RecoveryPointFile), checkpoint.AppendOffsets(nil, nil)))
	afterEachFailedRead(r, func(failed string, restarted *testReplica) {
		if restarted.LEO() != replicaEnd {
			t.Errorf("after a failed %s: %s", failed, recoveredState(restarted))
		}
	})
}

// replicaOn creates a store with one empty log.
func replicaOn(t *testing.T, disk *unreadableFS) *testReplica {
	formatDirs(t, disk.Mem, "/d")
	disk.Mem = disk.Kill()
	r := &testReplica{t: t, mem: disk.Mem, cfg: storeConfig()}
	r.store = openStore(t, disk, openDirs(t, disk, "/d"), r.cfg)
	var err error
	r.Log, err = r.store.Create(tp("t", 0), protocol.UUID{1}, nil)
	check(t, err)
	return r
}

func TestFirstFlushFailsIfItCannotSyncTheTopicID(t *testing.T) {
	disk := &unreadableFS{Mem: vfs.NewMem()}
	r := replicaOn(t, disk)
	appendTest(t, r.Log, record(t, "acknowledged"), 0)
	disk.fails = func(_, path string) bool { return filepath.Base(path) == checkpoint.PartitionMetadataFile }
	if err := r.Flush(1); !errors.Is(err, protocol.ErrKafkaStorageError) {
		r.open(r.mem.Crash(nil))
		t.Errorf("the flush returns %v, and after a power loss the topic ID is %s", err, r.store.readTopicID(foundLog{path: "/d/t-0"}))
	}
}

func TestFullVolumeRefusesRetriablyIfItsSpaceIsUnknown(t *testing.T) {
	disk := &unreadableFS{Mem: vfs.NewMem()}
	r := replicaOn(t, disk)
	const volumeBytes = 1 << 20
	r.mem.SetVolume(volumeBytes)
	check(t, writeFile(r.mem, "/filler", make([]byte, volumeBytes-reserve(volumeBytes))))
	check(t, r.owner.look())
	disk.fails = func(kind, _ string) bool { return kind == "statfs" }
	if _, err := r.AppendAsLeader(record(t, "refused"), 0, AppendOptions{}); protocol.CodeOf(err) != protocol.ErrKafkaStorageError {
		t.Errorf("the append returns %v, want KAFKA_STORAGE_ERROR", err)
	}
	check(t, r.mem.Remove("/filler"))
	disk.fails = nil
	appendTest(t, r.Log, record(t, "stored"), 0)
}
