package sim

import (
	"errors"
	"path/filepath"
	"strings"
	"time"

	"github.com/klamm/klamm/integration/internal/seeded"
	"github.com/klamm/klamm/storage/vfs"
)

// disk is a node's file system as its process sees it. Its syncs take time, its writes can hang, and
// any operation can fail.
type disk struct {
	*vfs.Mem
	l *life
}

func (d disk) Create(path string) (vfs.File, error) { return d.openWith(d.Mem.Create, path) }

func (d disk) Open(path string) (vfs.File, error) { return d.openExisting(d.Mem.Open, path) }

func (d disk) OpenWrite(path string) (vfs.File, error) { return d.openExisting(d.Mem.OpenWrite, path) }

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
	return diskFile{f, d, path}, nil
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
	return d.Mem.Space(path)
}

func (d disk) SyncDir(path string) error {
	d.awaitSync(path)
	return d.Mem.SyncDir(path)
}

func (d disk) OpenVolume(dir string) (vfs.Volume, error) {
	volume, err := d.Mem.OpenVolume(dir)
	return diskVolume{volume, d, dir}, err
}

func (d disk) awaitSync(path string) {
	d.awaitWrite(path)
	d.l.n.w.interruptions.beforeSync()
}

// awaitWrite blocks while the node's disk hangs. It spares the metadata log, to which the driver itself appends.
func (d disk) awaitWrite(path string) {
	hang := d.l.n.hang
	if hang == nil || strings.HasPrefix(path, metadataDir) || !seeded.IsInterruptible() || d.l.n.running() != d.l {
		return
	}
	defer d.l.hanging.begin()()
	select {
	case <-hang:
	case <-d.l.lost:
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
	disk disk
	path string
}

func (f diskFile) ReadAt(p []byte, off int64) (int, error) {
	if err := f.disk.l.maybeFail("read", f.path); err != nil {
		return 0, err
	}
	return f.File.ReadAt(p, off)
}

func (f diskFile) Size() (int64, error) {
	if err := f.disk.l.maybeFail("stat", f.path); err != nil {
		return 0, err
	}
	return f.File.Size()
}

// Close releases the file even if it fails, as on Linux.
func (f diskFile) Close() error {
	return errors.Join(f.File.Close(), f.disk.l.maybeFail("close", f.path))
}

func (f diskFile) WriteAt(p []byte, off int64) (int, error) {
	l := f.disk.l
	if observe := l.n.w.observeAppend; observe != nil && filepath.Ext(f.path) == ".log" {
		defer observe(l, f.path, p)()
	}
	f.disk.awaitWrite(f.path)
	return f.File.WriteAt(p, off)
}

func (f diskFile) Sync() error {
	f.disk.awaitSync(f.path)
	return f.File.Sync()
}

type diskVolume struct {
	vfs.Volume
	disk disk
	dir  string
}

func (v diskVolume) Sync() error {
	v.disk.awaitSync(v.dir)
	return v.Volume.Sync()
}
