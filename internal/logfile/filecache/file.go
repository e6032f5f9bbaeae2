package filecache

import (
	"container/list"
	"errors"
	"io/fs"
	"os"
	"sync"

	"github.com/klamm/klamm/storage/vfs"
)

// ErrRemoved is returned by a File that was removed while too many others were held open.
var ErrRemoved = errors.New("file was removed while it was being read")

type opener func(vfs.FS, string) (vfs.File, error)

// File is an open file that has a descriptor only while the cache can spare one.
type File struct {
	cache   *Cache
	reopen  opener
	element *list.Element // in cache.open; guarded by cache.mu

	mu     sync.Mutex
	path   string   // empty once the file is removed or closed
	file   vfs.File // nil while there is no descriptor
	users  int      // system calls in progress
	holds  int
	recent bool // used since the last eviction pass
	closed bool
	// isSequential is set once the current descriptor has been told to expect sequential reads.
	isSequential bool
	// closeErr is the first error from closing a descriptor. Network file systems
	// report failed writes that way, so Sync returns it.
	closeErr error
}

func (f *File) openLocked(open opener) error {
	switch {
	case f.file != nil:
		return nil
	case f.closed:
		return fs.ErrClosed
	case f.path == "":
		return ErrRemoved
	}
	c := f.cache
	for c.evict(c.limit - 1) {
	}
	file, err := open(c.fs, f.path)
	if err != nil {
		return err
	}
	f.file, f.recent = file, true
	c.mu.Lock()
	defer c.mu.Unlock()
	f.element = c.open.PushBack(f)
	return nil
}

func (f *File) closeDescriptorLocked() {
	err := f.file.Close()
	if f.closeErr == nil {
		f.closeErr = err
	}
	f.file, f.isSequential = nil, false
}

// Ready gives the file a descriptor, or returns the reason why it cannot have one now.
func (f *File) Ready() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.readyLocked()
}

func (f *File) readyLocked() error {
	return f.cache.try(func() error { return f.openLocked(f.reopen) })
}

// use calls op with a descriptor, and again after a shortage.
func (f *File) use(op func(vfs.File) error) error {
	return f.cache.wait(func() error {
		f.mu.Lock()
		if err := f.openLocked(f.reopen); err != nil {
			f.mu.Unlock()
			return err
		}
		file := f.file
		f.users++
		f.recent = true
		f.mu.Unlock()

		err := op(file)
		f.mu.Lock()
		f.users--
		f.mu.Unlock()
		return err
	})
}

// Hold returns the operating system's file and keeps it open until Unhold. It
// returns nil if there is none or too many files are held; ReadAt still works then.
func (f *File) Hold() *os.File {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.readyLocked() != nil {
		return nil
	}
	if file := f.file.OS(); file != nil && f.holdLocked() {
		return file
	}
	return nil
}

func (f *File) holdLocked() bool {
	if c := f.cache; f.holds == 0 && (c.held.Add(1) > int64(c.limit/2) || f.readyLocked() != nil) {
		c.held.Add(-1)
		return false
	}
	f.holds++
	f.recent = true
	return true
}

// Unhold ends a successful Hold.
func (f *File) Unhold() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.holds--; f.holds == 0 {
		f.cache.held.Add(-1)
	}
}

// OS returns nil, because the descriptor can be closed at any time. Use Hold.
func (f *File) OS() *os.File { return nil }

// Close implements vfs.File.
func (f *File) Close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed = true
	f.unregisterLocked()
	if f.holds > 0 {
		f.holds = 0
		f.cache.held.Add(-1)
	}
	if f.file != nil {
		f.cache.mu.Lock()
		f.cache.open.Remove(f.element)
		f.cache.mu.Unlock()
		f.closeDescriptorLocked()
	}
	return f.closeErr
}

// ReadAt implements vfs.File.
func (f *File) ReadAt(p []byte, off int64) (n int, err error) {
	err = f.use(func(file vfs.File) error { n, err = file.ReadAt(p, off); return err })
	return n, err
}

// WriteAt implements vfs.File.
func (f *File) WriteAt(p []byte, off int64) (n int, err error) {
	err = f.use(func(file vfs.File) error { n, err = file.WriteAt(p, off); return err })
	return n, err
}

// Size implements vfs.File.
func (f *File) Size() (size int64, err error) {
	err = f.use(func(file vfs.File) error { size, err = file.Size(); return err })
	return size, err
}

// Truncate implements vfs.File.
func (f *File) Truncate(size int64) error {
	return f.use(func(file vfs.File) error { return file.Truncate(size) })
}

// Sync implements vfs.File. It covers writes through earlier descriptors too. A failed
// sync is never retried, because the kernel may have dropped the pages.
func (f *File) Sync() error {
	var syncErr error
	err := f.use(func(file vfs.File) error { syncErr = file.Sync(); return nil })
	f.mu.Lock()
	defer f.mu.Unlock()
	return errors.Join(err, syncErr, f.closeErr)
}

// Advise calls advise if the file is behind a page cache.
func (f *File) Advise(advise func(vfs.Cached) error) error {
	return f.use(func(file vfs.File) error {
		if cached, ok := file.(vfs.Cached); ok {
			return advise(cached)
		}
		return nil
	})
}

// ExpectSequentialReads asks the operating system to read further ahead, if the file has a descriptor.
func (f *File) ExpectSequentialReads() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if file, ok := f.file.(interface{ ExpectSequentialReads() }); ok && !f.isSequential {
		file.ExpectSequentialReads()
		f.isSequential = true
	}
}
