package storage

import (
	"io/fs"
	"regexp"
	"sync"

	"github.com/klamm/klamm/storage/vfs"
)

// A fault is the failure of one call. It is not named by its position among all calls, because some come in random order.
type fault struct {
	failing string // the kind and the path
	earlier int    // how many such calls succeed first
	err     error
}

// faultyFS lists the calls that it gets while it is armed, and fails one of them.
type faultyFS struct {
	*vfs.Mem

	mu      sync.Mutex
	isArmed bool
	calls   []string
	fault
	open int // files
}

// uniqueID matches the random part of the name of a future, deleted or stray directory.
var uniqueID = regexp.MustCompile(`\.[0-9a-f]{32}`)

func (f *faultyFS) call(kind, path string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.isArmed {
		return nil
	}
	call := kind + " " + uniqueID.ReplaceAllString(path, "")
	f.calls = append(f.calls, call)
	if call != f.failing {
		return nil
	}
	if f.earlier--; f.earlier != -1 {
		return nil
	}
	return &fs.PathError{Op: kind, Path: path, Err: f.err}
}

func (f *faultyFS) arm(isArmed bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.isArmed = isArmed
}

func (f *faultyFS) countOpen(change int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.open += change
}

func (f *faultyFS) track(open func(string) (vfs.File, error), path string) (vfs.File, error) {
	file, err := open(path)
	if err != nil {
		return nil, err
	}
	f.countOpen(1)
	return faultyFile{file, f, path}, nil
}

func (f *faultyFS) openExisting(open func(string) (vfs.File, error), path string) (vfs.File, error) {
	if err := f.call("open", path); err != nil {
		return nil, err
	}
	return f.track(open, path)
}

func (f *faultyFS) Create(path string) (vfs.File, error) { return f.track(f.Mem.Create, path) }
func (f *faultyFS) Open(path string) (vfs.File, error)   { return f.openExisting(f.Mem.Open, path) }

func (f *faultyFS) OpenWrite(path string) (vfs.File, error) {
	return f.openExisting(f.Mem.OpenWrite, path)
}

func (f *faultyFS) Stat(path string) (vfs.Info, error) {
	if err := f.call("stat", path); err != nil {
		return vfs.Info{}, err
	}
	return f.Mem.Stat(path)
}

func (f *faultyFS) ReadDir(path string) ([]vfs.Entry, error) {
	if err := f.call("list", path); err != nil {
		return nil, err
	}
	return f.Mem.ReadDir(path)
}

type faultyFile struct {
	vfs.File
	fs   *faultyFS
	path string
}

func (f faultyFile) ReadAt(p []byte, off int64) (int, error) {
	if err := f.fs.call("read", f.path); err != nil {
		return 0, err
	}
	return f.File.ReadAt(p, off)
}

func (f faultyFile) Close() error {
	f.fs.countOpen(-1)
	return f.File.Close()
}
