// Package overlay is a copy-on-write view of the files in one directory. Code that changes
// files can run on it to show what it would do. It is not safe for concurrent use.
package overlay

import (
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/klamm/klamm/storage/vfs"
)

// FS implements vfs.FS for one directory, and only reads the file system below it.
type FS struct {
	lower   vfs.FS
	dir     string
	nodes   map[string]*node // by path
	discard func(path string) bool
}

// node is a file: a prefix of the lower file, and the writes over it.
type node struct {
	vfs.Info
	lowerPath string
	lowerSize int64
	writes    []write
	discard   bool
}

type write struct {
	at   int64
	data []byte
}

// New returns a view of a directory. New files for which discard is true keep only their
// size, so that large copies take no memory.
func New(lower vfs.FS, dir string, discard func(path string) bool) (*FS, error) {
	entries, err := lower.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	o := &FS{lower: lower, dir: dir, nodes: map[string]*node{}, discard: discard}
	for _, e := range entries {
		path := filepath.Join(dir, e.Name)
		info, err := lower.Stat(path)
		if err != nil {
			return nil, err
		}
		o.nodes[path] = &node{Info: info, lowerPath: path, lowerSize: info.Size}
	}
	return o, nil
}

// Stat implements vfs.FS.
func (o *FS) Stat(path string) (vfs.Info, error) {
	if n := o.nodes[path]; n != nil {
		return n.Info, nil
	}
	return vfs.Info{}, &fs.PathError{Op: "stat", Path: path, Err: fs.ErrNotExist}
}

// Create implements vfs.FS.
func (o *FS) Create(path string) (vfs.File, error) {
	o.nodes[path] = &node{discard: o.discard(path)}
	return o.Open(path)
}

// Open implements vfs.FS.
func (o *FS) Open(path string) (vfs.File, error) {
	_, err := o.Stat(path)
	f := &file{node: o.nodes[path]}
	if err == nil && f.lowerSize > 0 {
		f.lower, err = o.lower.Open(f.lowerPath)
	}
	if err != nil {
		return nil, err
	}
	return f, nil
}

// OpenWrite implements vfs.FS.
func (o *FS) OpenWrite(path string) (vfs.File, error) { return o.Open(path) }

// ReadDir implements vfs.FS.
func (o *FS) ReadDir(path string) (entries []vfs.Entry, _ error) {
	if path != o.dir {
		return nil, errors.ErrUnsupported
	}
	for _, path := range slices.Sorted(maps.Keys(o.nodes)) {
		entries = append(entries, vfs.Entry{Name: filepath.Base(path), IsDir: o.nodes[path].IsDir})
	}
	return entries, nil
}

// Remove implements vfs.FS.
func (o *FS) Remove(path string) error {
	_, err := o.Stat(path)
	delete(o.nodes, path)
	return err
}

// Rename implements vfs.FS.
func (o *FS) Rename(from, to string) error {
	n := o.nodes[from]
	if err := o.Remove(from); err != nil {
		return err
	}
	o.nodes[to] = n
	return nil
}

// SyncDir does nothing.
func (o *FS) SyncDir(string) error { return nil }

// Mkdir is not supported.
func (o *FS) Mkdir(string) error { return errors.ErrUnsupported }

// RemoveAll is not supported.
func (o *FS) RemoveAll(string) error { return errors.ErrUnsupported }

// Lock is not supported.
func (o *FS) Lock(string) (io.Closer, error) { return nil, errors.ErrUnsupported }

type file struct {
	*node
	lower vfs.File // nil if it has no bytes to give
}

func (f *file) ReadAt(p []byte, at int64) (_ int, err error) {
	if left := max(f.Info.Size-at, 0); left < int64(len(p)) {
		p, err = p[:left], io.EOF
	}
	below := p[:min(max(f.lowerSize-at, 0), int64(len(p)))]
	if len(below) > 0 {
		if n, err := f.lower.ReadAt(below, at); n < len(below) {
			return n, err
		}
	}
	clear(p[len(below):])
	for _, w := range f.writes {
		if w.at < at+int64(len(p)) && at < w.at+int64(len(w.data)) {
			copy(p[max(w.at-at, 0):], w.data[max(at-w.at, 0):])
		}
	}
	return len(p), err
}

func (f *file) WriteAt(p []byte, at int64) (int, error) {
	if !f.discard {
		f.writes = append(f.writes, write{at, slices.Clone(p)})
	}
	f.Info.Size = max(f.Info.Size, at+int64(len(p)))
	return len(p), nil
}

func (f *file) Truncate(size int64) error {
	f.Info.Size, f.lowerSize = size, min(f.lowerSize, size)
	for i, w := range f.writes {
		f.writes[i].data = w.data[:min(max(size-w.at, 0), int64(len(w.data)))]
	}
	return nil
}

func (f *file) Close() error {
	if f.lower == nil {
		return nil
	}
	return f.lower.Close()
}

func (f *file) Size() (int64, error) { return f.Info.Size, nil }
func (f *file) Sync() error          { return nil }
func (f *file) OS() *os.File         { return nil }
