package storage

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"syscall"
	"testing"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/vfs"
)

// fullDisk is a store whose volume runs out of space at a given write.
type fullDisk struct {
	*testReplica
	writes, fullFrom int
	// start and end enclose the offsets that must be readable.
	start, end int64
}

func (f *fullDisk) hook(op vfs.Op) error {
	if op.Kind != "create" && op.Kind != "write" && op.Kind != "mkdir" || op.Path == "/d/.lock" || op.Path == "/e/.lock" {
		return nil
	}
	if f.writes++; f.writes >= f.fullFrom {
		return syscall.ENOSPC
	}
	return nil
}

func (f *fullDisk) restart(mem *vfs.Mem) (err error) {
	mem.SetHook(f.hook)
	f.mem = mem
	f.store, err = OpenStore(context.Background(), mem, openDirs(f.t, mem, "/d", "/e"), f.cfg, zerolog.Nop())
	check(f.t, err)
	return f.create()
}

func (f *fullDisk) create() (err error) {
	f.Log, err = f.store.Create(tp("t", 0), protocol.UUID{1}, f.store.dirs[0])
	return err
}

func (f *fullDisk) appendTo(l *Log, end int64) error {
	for l.LEO() < end {
		if _, err := l.AppendAsFollower(replicaBatch(f.t, int(l.LEO()))); err != nil {
			return err
		}
		f.end = max(f.end, l.LEO())
	}
	return nil
}

// steps are all operations that write. Each can be repeated after an error.
func (f *fullDisk) steps(healthy Source) []func() error {
	appendTo := func(end int64) func() error { return func() error { return f.appendTo(f.Log, end) } }
	flush := func() error { return f.Flush(math.MaxInt64) }
	checkpoints := func() error {
		f.store.checkpointHighWatermarks(maps.All(map[protocol.TopicPartition]int64{tp("t", 0): f.LEO()}))
		return errors.Join(f.store.checkpointRecoveryPoints(f.owner), f.store.checkpointLogStarts(f.owner))
	}
	kill := func() error { return f.restart(f.mem.Kill()) }
	return []func() error{
		f.create, appendTo(25), flush, checkpoints,
		func() error { f.end = 13; return f.TruncateTo(13) },
		appendTo(28), flush,
		func() error { // with a reader of the truncated batches
			if f.end = 22; f.LEO() > 22 {
				slice, err := f.Read(24, 1000, 28, true)
				check(f.t, err)
				defer slice.Release()
			}
			return f.TruncateTo(22)
		},
		appendTo(30), kill, flush, checkpoints,
		func() error { check(f.t, segment.RemoveIndexFiles(f.mem, f.path, 0)); return kill() },
		func() error { return f.MarkIncomplete() },
		func() error { return f.MarkComplete() },
		func() error {
			if f.start = 5; len(f.Damage()) == 0 {
				f.mem.SetHook(nil)
				f.flip(4, 100, 1)
				f.mem.SetHook(f.hook)
				f.scrub()
			}
			return f.repair(healthy)
		},
		func() error { return errors.Join(f.AdvanceLogStart(5), f.SaveLogStart()) },
		func() error {
			future, err := f.store.CreateFuture(tp("t", 0), f.store.dirs[1])
			if err == nil {
				err = f.appendTo(future, 30)
			}
			if err == nil {
				err = f.store.Replace(tp("t", 0), future, func(replace func() error) error { return replace() })
			}
			return errors.Join(err, f.create())
		},
		func() error {
			check(f.t, f.store.Close(1, maps.All(map[protocol.TopicPartition]int64{tp("t", 0): 30})))
			return kill()
		},
		func() error { f.start, f.end = 40, 40; return f.TruncateFullyAndStartAt(40) },
		appendTo(55),
		func() error { // deleting needs no space
			f.start = 55
			check(f.t, f.store.Delete(tp("t", 0)))
			return nil
		},
	}
}

// expectServed checks that the directories are online and that the records can be read.
func (f *fullDisk) expectServed(when string) {
	f.t.Helper()
	if err := f.store.offline(); err != nil {
		f.t.Fatalf("%s: %v", when, err)
	}
	for offset := f.start; offset < f.end; offset++ {
		if f.Log == nil {
			f.t.Fatalf("%s: the log is not open", when)
		}
		data, err := f.Fetch(f.t.Context(), offset)
		if want := replicaBatch(f.t, int(offset)); err != nil || !slices.Equal(data[:min(len(data), len(want))], want) || f.EpochFor(offset) != protocol.LeaderEpoch(want.LeaderEpoch()) {
			f.t.Fatalf("%s: offset %d has %d bytes of epoch %d: %v", when, offset, len(data), f.EpochFor(offset), err)
		}
	}
}

// TestNoSpaceAtEveryWrite fills the volume at each creation and write in turn, until the
// operation has ended. The records stay readable, also after a crash and a start on the full
// volume, and the operation succeeds once there is space.
func TestNoSpaceAtEveryWrite(t *testing.T) {
	t.Parallel()
	healthy := fullReplica(t)
	for from, reached := 1, true; reached; from++ {
		f := &fullDisk{testReplica: &testReplica{t: t, mem: vfs.NewMem(), cfg: healthy.cfg}, fullFrom: from}
		f.store = openStore(t, f.mem, formatDirs(t, f.mem, "/d", "/e"), f.cfg)
		f.mem.SetHook(f.hook)
		reached = false
		for i, step := range f.steps(healthy) {
			when, err := fmt.Sprintf("full from write %d, in step %d", from, i), step()
			if f.writes >= f.fullFrom {
				if reached = true; err != nil && protocol.CodeOf(err) != protocol.ErrKafkaStorageError {
					t.Fatalf("%s: the error has no retriable code: %v", when, err)
				}
				f.expectServed(when)
				crashed := &fullDisk{testReplica: &testReplica{t: t, cfg: f.cfg}, start: f.start, end: f.end}
				_ = crashed.restart(f.mem.Kill()) // a log without records may wait for space
				crashed.expectServed(when + ", after a crash")
				if f.fullFrom = math.MaxInt; err != nil {
					err = step()
				}
			}
			if err != nil {
				t.Fatalf("%s: with space: %v", when, err)
			}
			f.expectServed(when + ", with space")
		}
		if !reached && from < 150 {
			t.Fatalf("only %d writes", from)
		}
	}
}

func TestRecoveryWaitsForSpaceToSaveWhatItCuts(t *testing.T) {
	r := unflushedReplica(t, 0)
	r.flip(4, 9, 1)
	mem := r.mem.Kill()
	mem.SetVolume(2000)
	r.open(mem)
	if _, err := r.store.Create(tp("t", 0), protocol.UUID{1}, nil); err == nil || r.store.offline() != nil {
		t.Fatalf("create: %v; directory: %v", err, r.store.offline())
	}
	if size := len(readFile(t, mem, "/d"+firstLog)); size != 10*replicaBatchBytes {
		t.Fatalf("the segment was cut to %d bytes", size)
	}
	mem.SetVolume(0)
	l, err := r.store.Create(tp("t", 0), protocol.UUID{1}, nil)
	if err != nil || len(l.Recovery().Kept) != 1 || !l.Incomplete() {
		t.Fatalf("with space: %v", err)
	}
}

func TestNewLogsAvoidAFullDirectory(t *testing.T) {
	mem := vfs.NewMem()
	s := openStore(t, mem, formatDirs(t, mem, "/a", "/b"), storeConfig())
	for i := range int32(3) {
		_, err := s.Create(tp("old", i), protocol.UUID{1}, s.dirs[0])
		check(t, err)
	}
	l, err := s.Create(tp("large", 0), protocol.UUID{2}, s.dirs[1])
	check(t, err)
	mem.SetHook(func(op vfs.Op) error {
		if op.Kind == "write" && op.Path[:3] == "/b/" {
			return syscall.ENOSPC
		}
		return nil
	})
	if _, err := l.AppendAsLeader(record(t, "x"), 0, AppendOptions{}); err == nil {
		t.Fatal("the append is not refused")
	}
	if l, err = s.Create(tp("new", 0), protocol.UUID{3}, nil); err != nil || l.Dir() != s.dirs[0] {
		t.Fatalf("the new log is not in the directory with space: %v", err)
	}
	if got := s.dirs[1].SpaceStatus(); !got.Full || got.RefusedWrites != 1 {
		t.Errorf("status %+v", got)
	}
}
