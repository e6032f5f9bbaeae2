package segment

import (
	"sync/atomic"

	"github.com/klamm/klamm/internal/logfile/filecache"
	"github.com/klamm/klamm/storage/vfs"
)

// Handle is an open file with a reference count, shared by a segment and its readers. A read
// in progress therefore survives the removal or replacement of the segment.
type Handle struct {
	*filecache.File
	refs atomic.Int32
}

// NewHandle takes ownership of a file that a filecache.Cache has opened.
func NewHandle(f vfs.File) *Handle {
	h := &Handle{File: f.(*filecache.File)}
	h.refs.Store(1)
	return h
}

// Retain adds a reference.
func (h *Handle) Retain() { h.refs.Add(1) }

// Release drops a reference, and closes the file with the last one. It ignores an error from
// the close, because durable data has been synced before.
func (h *Handle) Release() {
	switch refs := h.refs.Add(-1); {
	case refs == 0:
		_ = h.Close()
	case refs < 0:
		panic("storage: file released more often than retained")
	}
}

// Shared reports whether there is more than one reference.
func (h *Handle) Shared() bool { return h.refs.Load() > 1 }

// OpenHandle opens an existing file.
func OpenHandle(fsys *filecache.Cache, path string, write bool) (*Handle, error) {
	open := fsys.Open
	if write {
		open = fsys.OpenWrite
	}
	f, err := open(path)
	if err != nil {
		return nil, err
	}
	return NewHandle(f), nil
}
