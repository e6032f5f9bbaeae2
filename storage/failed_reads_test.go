package storage

import (
	"errors"
	"io/fs"
	"math"
	"syscall"
	"testing"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/storage/vfs"
)

// failingReadsFS returns EIO for the reads of one file for which fails is true. end is where the bytes of the read end.
type failingReadsFS struct {
	vfs.FS
	path  string
	fails func(end int64) bool
}

func (f failingReadsFS) Create(path string) (vfs.File, error) { return f.wrap(f.FS.Create, path) }

func (f failingReadsFS) Open(path string) (vfs.File, error) { return f.wrap(f.FS.Open, path) }

func (f failingReadsFS) OpenWrite(path string) (vfs.File, error) { return f.wrap(f.FS.OpenWrite, path) }

func (f failingReadsFS) wrap(open func(string) (vfs.File, error), path string) (vfs.File, error) {
	file, err := open(path)
	if err != nil || path != f.path {
		return file, err
	}
	return failingReadsFile{file, f}, nil
}

type failingReadsFile struct {
	vfs.File
	fs failingReadsFS
}

func (f failingReadsFile) ReadAt(p []byte, off int64) (int, error) {
	if size, err := f.Size(); err == nil && f.fs.fails(min(size, off+int64(len(p)))) {
		return 0, &fs.PathError{Op: "read", Path: f.fs.path, Err: syscall.EIO}
	}
	return f.File.ReadAt(p, off)
}

func TestSliceReadErrorFailsDirectory(t *testing.T) {
	isFailing := false
	fsys := failingReadsFS{vfs.NewMem(), "/a/t-0/" + segment.FileName(0, segment.LogSuffix), func(int64) bool { return isFailing }}
	l := createTest(t, openStore(t, fsys, formatDirs(t, fsys, "/a"), storeConfig()), 0)
	appendTest(t, l, record(t, "a"), 0)
	slice := firstSlice(t, l)
	defer slice.Release()
	isFailing = true
	if _, err := slice.ReadAt(make([]byte, 10), 0); err == nil || !errors.Is(l.Dir().Err(), syscall.EIO) {
		t.Errorf("read: %v; directory: %v", err, l.Dir().Err())
	}
}

func TestBadSectorInTheTornTailOfADamagedSegmentKeepsTheDirectoryOnline(t *testing.T) {
	const badSectorAt = 4096
	r := fullReplica(t).spoil(25)
	check(t, r.saveDamage(math.MaxInt64))
	torn := records(t, 100, 100)[:badSectorAt]
	r.edit(20, func(p []byte) []byte { return append(p, torn...) })

	fsys := failingReadsFS{r.mem.Kill(), r.file(20, segment.LogSuffix), func(end int64) bool { return end > badSectorAt }}
	r.store = openStore(t, fsys, openDirs(t, fsys, "/d"), r.cfg)
	var isOpen bool
	if r.Log, isOpen = r.store.Get(tp("t", 0)); !isOpen {
		t.Fatalf("the log is not open; its directory has the error %v", r.store.dirs[0].Err())
	}
	r.expectDamage(25, 26)
	check(t, r.repair(fullReplica(t)))
	r.expectIntact()
}

func TestFailedReadDoesNotMakeRecoveryKeepTheHoleOfAPowerLoss(t *testing.T) {
	r := emptyReplica(t)
	check(t, r.store.checkpointRecoveryPoints(r.owner))
	for i := range replicaEnd {
		if i%10 == 0 {
			check(t, r.Roll())
		}
		_, err := r.AppendAsFollower(replicaBatch(t, i))
		check(t, err)
	}
	r.edit(10, func([]byte) []byte { return nil })

	for failing := 1; ; failing++ {
		reads := 0
		fsys := failingReadsFS{r.mem.Kill(), r.file(0, segment.LogSuffix), func(int64) bool {
			reads++
			return reads == failing
		}}
		s := openStore(t, fsys, openDirs(t, fsys, "/d"), r.cfg)
		if l, isOpen := s.Get(tp("t", 0)); isOpen && l.Err() == nil && l.LEO() != 10 {
			t.Errorf("if read %d fails, the log ends at %d, want 10", failing, l.LEO())
		}
		if reads < failing {
			return
		}
	}
}
