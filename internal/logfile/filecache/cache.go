// Package filecache is a file system that keeps any number of files open with a
// limited number of descriptors.
//
// A File gives up its descriptor when others need one, and reopens by name at
// its next use. The cache follows renames and removals that go through it, so a
// File never reads another file that has taken its name.
//
// When the process runs out of descriptors or kernel memory, a call closes idle
// descriptors and waits until it succeeds, because an operation of several steps
// cannot stop halfway. Callers that can refuse their work check first with
// TryOpenWrite or File.Ready, which do not wait.
//
// Lock order: File.mu, then Cache.mu. Reading and writing a File that has a
// descriptor takes only File.mu. Cache.mu is never held during a system call.
package filecache

import (
	"container/list"
	"errors"
	"io"
	"io/fs"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/storage/vfs"
)

const (
	maxBackoff   = 100 * time.Millisecond
	warnInterval = 30 * time.Second
)

// Cache is a vfs.FS whose files are of type *File.
type Cache struct {
	fs    vfs.FS
	limit int
	log   zerolog.Logger
	// held counts the files that are kept open for an unknown time: for sendfile,
	// or because they have lost their name. They get half of the limit.
	held atomic.Int64

	mu     sync.Mutex
	open   list.List                     // the files with a descriptor, in eviction order
	byName map[string]map[string][]*File // by directory and base name
	warned time.Time
}

// New returns a cache of limit descriptors. Only system calls that are in progress
// at the same time can exceed the limit.
func New(fsys vfs.FS, limit int, log zerolog.Logger) *Cache {
	return &Cache{fs: fsys, limit: limit, log: log, byName: map[string]map[string][]*File{}}
}

// IsShortage reports whether err is a temporary lack of descriptors or kernel
// memory, which says nothing about the disk.
func IsShortage(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, syscall.ENOMEM)
}

// Descriptors returns the number of open descriptors.
func (c *Cache) Descriptors() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.open.Len()
}

// evict closes one idle descriptor if more than keep are open, and reports whether
// it did. A file that was used since the last pass gets a second chance.
func (c *Cache) evict(keep int) bool {
	c.mu.Lock()
	for n := 2 * c.open.Len(); n > 0 && c.open.Len() > keep; n-- {
		f := c.open.Front().Value.(*File)
		c.open.MoveToBack(f.element)
		if !f.mu.TryLock() {
			continue
		}
		if f.users == 0 && f.holds == 0 && !f.recent {
			c.open.Remove(f.element)
			c.mu.Unlock()
			f.closeDescriptorLocked()
			f.mu.Unlock()
			return true
		}
		f.recent = false
		f.mu.Unlock()
	}
	c.mu.Unlock()
	return false
}

// try repeats op during a shortage for as long as there are idle descriptors to close.
func (c *Cache) try(op func() error) error {
	for {
		err := op()
		if err == nil || !IsShortage(err) {
			return err
		}
		c.warn(err)
		if !c.evict(0) {
			return err
		}
	}
}

// wait repeats op until a shortage is over.
func (c *Cache) wait(op func() error) error {
	for backoff := wait.NewBackoff(time.Millisecond, maxBackoff); ; {
		if err := c.try(op); err == nil || !IsShortage(err) {
			return err
		}
		time.Sleep(backoff.Next())
	}
}

func (c *Cache) warn(err error) {
	c.mu.Lock()
	due := time.Since(c.warned) >= warnInterval
	if due {
		c.warned = time.Now()
	}
	c.mu.Unlock()
	if due {
		c.log.Warn().Err(err).Msg("out of file descriptors or kernel memory, retrying; raise the limit if this persists")
	}
}

func (c *Cache) newFile(path string, open, reopen opener, retry func(func() error) error) (vfs.File, error) {
	f := &File{cache: c, path: path, reopen: reopen}
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := retry(func() error { return f.openLocked(open) }); err != nil {
		return nil, err
	}
	f.registerLocked(path)
	return f, nil
}

// Create implements vfs.FS.
func (c *Cache) Create(path string) (vfs.File, error) {
	return c.newFile(path, vfs.FS.Create, vfs.FS.OpenWrite, c.wait)
}

// Open implements vfs.FS.
func (c *Cache) Open(path string) (vfs.File, error) {
	return c.newFile(path, vfs.FS.Open, vfs.FS.Open, c.wait)
}

// OpenWrite implements vfs.FS.
func (c *Cache) OpenWrite(path string) (vfs.File, error) {
	return c.newFile(path, vfs.FS.OpenWrite, vfs.FS.OpenWrite, c.wait)
}

// TryOpenWrite is OpenWrite, but returns a shortage instead of waiting for its end.
func (c *Cache) TryOpenWrite(path string) (vfs.File, error) {
	return c.newFile(path, vfs.FS.OpenWrite, vfs.FS.OpenWrite, c.try)
}

// Stat implements vfs.FS.
func (c *Cache) Stat(path string) (info vfs.Info, err error) {
	err = c.wait(func() error { info, err = c.fs.Stat(path); return err })
	return info, err
}

// ReadDir implements vfs.FS.
func (c *Cache) ReadDir(path string) (entries []vfs.Entry, err error) {
	err = c.wait(func() error { entries, err = c.fs.ReadDir(path); return err })
	return entries, err
}

var _ vfs.WholeReader = (*Cache)(nil)

// ReadWhole is vfs.ReadFile of the underlying file system. Like ReadDir, it needs a descriptor
// only during the call.
func (c *Cache) ReadWhole(path string) (data []byte, err error) {
	for c.evict(c.limit - 1) {
	}
	err = c.wait(func() error { data, err = vfs.ReadFile(c.fs, path); return err })
	return data, err
}

// Mkdir implements vfs.FS.
func (c *Cache) Mkdir(path string) error {
	return c.wait(func() error { return c.fs.Mkdir(path) })
}

// SyncDir implements vfs.FS. It retries opening the directory, but not a failed
// sync, whose repetition could report success for changes that were dropped.
func (c *Cache) SyncDir(path string) error {
	var err error
	_ = c.wait(func() error {
		err = c.fs.SyncDir(path)
		if failed, ok := errors.AsType[*fs.PathError](err); ok && failed.Op == "sync" {
			return nil
		}
		return err
	})
	return err
}

// Lock implements vfs.FS. A lock keeps its descriptor and is not counted.
func (c *Cache) Lock(path string) (io.Closer, error) { return c.fs.Lock(path) }

var _ vfs.SpaceReporter = (*Cache)(nil)

// Space is vfs.Space of the underlying file system.
func (c *Cache) Space(path string) (total, usable int64, err error) { return vfs.Space(c.fs, path) }
