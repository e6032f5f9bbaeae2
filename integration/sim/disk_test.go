package sim

import (
	"errors"
	"path/filepath"
	"strings"
	"time"

	"github.com/klamm/klamm/integration/internal/seeded"
	"github.com/klamm/klamm/storage/vfs"
)

// slowDisk is a file system on which each sync first calls await.
type slowDisk struct {
	*vfs.Mem
	await func(path string)
}

func (d slowDisk) Create(path string) (vfs.File, error) { return d.open(d.Mem.Create, path) }

func (d slowDisk) Open(path string) (vfs.File, error) { return d.open(d.Mem.Open, path) }

func (d slowDisk) OpenWrite(path string) (vfs.File, error) { return d.open(d.Mem.OpenWrite, path) }

func (d slowDisk) open(open func(string) (vfs.File, error), path string) (vfs.File, error) {
	f, err := open(path)
	if err != nil {
		return nil, err
	}
	return slowFile{f, d, path}, nil
}

func (d slowDisk) SyncDir(path string) error {
	d.await(path)
	return d.Mem.SyncDir(path)
}

func (d slowDisk) OpenVolume(dir string) (vfs.Volume, error) {
	volume, err := d.Mem.OpenVolume(dir)
	return slowVolume{volume, d, dir}, err
}

type slowFile struct {
	vfs.File
	disk slowDisk
	path string
}

func (f slowFile) Sync() error {
	f.disk.await(f.path)
	return f.File.Sync()
}

type slowVolume struct {
	vfs.Volume
	disk slowDisk
	dir  string
}

func (v slowVolume) Sync() error {
	v.disk.await(v.dir)
	return v.Volume.Sync()
}

// disk is a node's file system as its process sees it. Its syncs take time, its writes can hang, and
// any operation can fail.
type disk struct {
	slowDisk
	l *life
}

func newDisk(l *life) disk { return disk{slowDisk{l.n.fs, l.awaitSync}, l} }

func (d disk) Create(path string) (vfs.File, error) { return d.openWith(d.slowDisk.Create, path) }

func (d disk) Open(path string) (vfs.File, error) { return d.openExisting(d.slowDisk.Open, path) }

func (d disk) OpenWrite(path string) (vfs.File, error) {
	return d.openExisting(d.slowDisk.OpenWrite, path)
}

func (d disk) openExisting(open func(string) (vfs.File, error), path string) (vfs.File, error) {
	if err := d.l.maybeFail("open", path); err != nil {
		return nil, err
	}
	return d.openWith(open, path)
}

func (d disk) openWith(open func(string) (vfs.File, error), path string) (vfs.File, error) {
	f, err := open(path)
	if err != nil {
		return nil, err
	}
	return diskFile{f, d.l, path}, nil
}

func (d disk) Stat(path string) (vfs.Info, error) {
	if err := d.l.maybeFail("stat", path); err != nil {
		return vfs.Info{}, err
	}
	return d.Mem.Stat(path)
}

func (d disk) ReadDir(path string) ([]vfs.Entry, error) {
	if err := d.l.maybeFail("readdir", path); err != nil {
		return nil, err
	}
	return d.Mem.ReadDir(path)
}

func (d disk) Space(path string) (total, usable int64, err error) {
	if err := d.l.maybeFail("statfs", path); err != nil {
		return 0, 0, err
	}
	if free := d.l.n.reportedFree; free > 0 {
		d.l.n.lastRefusingLife = max(d.l.n.lastRefusingLife, int64(d.l.number))
		return volumeSize, free, nil
	}
	total, usable, err = d.Mem.Space(path)
	if d.l.n.volume > 0 && usable < reservedBytes+maxSmallBatch {
		d.l.n.lastFullLife = max(d.l.n.lastFullLife, int64(d.l.number))
	}
	return total, usable, err
}

func (l *life) awaitSync(path string) {
	l.awaitWrite(path)
	l.n.w.interruptions.beforeSync()
}

// awaitWrite blocks while the node's disk hangs. It spares the metadata log, to which the driver itself appends.
func (l *life) awaitWrite(path string) {
	hang := l.n.hang
	if hang == nil || strings.HasPrefix(path, metadataDir) || !seeded.IsInterruptible() || l.n.running() != l {
		return
	}
	defer l.hanging.begin()()
	select {
	case <-hang:
	case <-l.lost:
	}
}

// pendingTime measures for how long operations have been pending.
type pendingTime struct {
	count int
	// since is when count last rose from 0, and earlier is the time with pending operations before that.
	since   time.Time
	earlier time.Duration
}

func (p *pendingTime) begin() (end func()) {
	if p.count++; p.count == 1 {
		p.since = time.Now()
	}
	return func() {
		if p.count--; p.count == 0 {
			p.earlier += time.Since(p.since)
		}
	}
}

func (p *pendingTime) total() time.Duration {
	if p.count == 0 {
		return p.earlier
	}
	return p.earlier + time.Since(p.since)
}

type diskFile struct {
	vfs.File
	l    *life
	path string
}

func (f diskFile) ReadAt(p []byte, off int64) (int, error) {
	if err := f.l.maybeFail("read", f.path); err != nil {
		return 0, err
	}
	return f.File.ReadAt(p, off)
}

func (f diskFile) Size() (int64, error) {
	if err := f.l.maybeFail("stat", f.path); err != nil {
		return 0, err
	}
	return f.File.Size()
}

// Close releases the file even if it fails, as on Linux.
func (f diskFile) Close() error {
	return errors.Join(f.File.Close(), f.l.maybeFail("close", f.path))
}

func (f diskFile) WriteAt(p []byte, off int64) (int, error) {
	if observe := f.l.n.w.observeAppend; observe != nil && filepath.Ext(f.path) == ".log" {
		defer observe(f.l, f.path, p)()
	}
	f.l.awaitWrite(f.path)
	return f.File.WriteAt(p, off)
}
