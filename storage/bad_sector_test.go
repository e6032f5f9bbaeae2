package storage

import (
	"math"
	"syscall"
	"testing"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/storage/vfs"
)

const badSectorAt = 4096

// badSectorFS cannot read one file from badSectorAt on.
type badSectorFS struct {
	vfs.FS
	path string
}

func (b badSectorFS) Open(path string) (vfs.File, error)      { return b.wrap(b.FS.Open, path) }
func (b badSectorFS) OpenWrite(path string) (vfs.File, error) { return b.wrap(b.FS.OpenWrite, path) }

func (b badSectorFS) wrap(open func(string) (vfs.File, error), path string) (vfs.File, error) {
	f, err := open(path)
	if err != nil || path != b.path {
		return f, err
	}
	return badSectorFile{f}, nil
}

type badSectorFile struct{ vfs.File }

func (f badSectorFile) ReadAt(p []byte, off int64) (int, error) {
	if size, err := f.Size(); err == nil && min(size, off+int64(len(p))) > badSectorAt {
		return 0, syscall.EIO
	}
	return f.File.ReadAt(p, off)
}

func TestBadSectorInTheTornTailOfADamagedSegmentKeepsTheDirectoryOnline(t *testing.T) {
	r := fullReplica(t).spoil(25)
	check(t, r.saveDamage(math.MaxInt64))
	torn := records(t, 100, 100)[:badSectorAt]
	r.edit(20, func(p []byte) []byte { return append(p, torn...) })

	fsys := badSectorFS{r.mem.Kill(), r.file(20, segment.LogSuffix)}
	r.store = openStore(t, fsys, openDirs(t, fsys, "/d"), r.cfg)
	var isOpen bool
	if r.Log, isOpen = r.store.Get(tp("t", 0)); !isOpen {
		t.Fatalf("the log is not open; its directory has the error %v", r.store.dirs[0].Err())
	}
	r.expectDamage(25, 26)
	check(t, r.repair(fullReplica(t)))
	r.expectIntact()
}
