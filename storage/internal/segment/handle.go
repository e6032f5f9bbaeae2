package segment

import (
	"sync/atomic"

	"github.com/klamm/klamm/storage/internal/filecache"
	"github.com/klamm/klamm/storage/vfs"
)

// Handle is an open file that several owners share: the segment, and each
// read that is under way. The last one to let go closes it, so a segment that
// is removed or replaced still delivers what was promised from it.
type Handle struct {
	*filecache.File
	refs atomic.Int32
}

// NewHandle takes over a file that was opened through Log.fs.
func NewHandle(f vfs.File) *Handle {
	h := &Handle{File: f.(*filecache.File)}
	h.refs.Store(1)
	return h
}

func (h *Handle) Retain() { h.refs.Add(1) }

// Release lets go. Errors of a close are of no interest: what must be durable
// has been synced before.
func (h *Handle) Release() {
	switch refs := h.refs.Add(-1); {
	case refs == 0:
		_ = h.Close()
	case refs < 0:
		panic("storage: file released more often than retained")
	}
}

// Shared tells whether somebody besides the one who asks holds the file.
func (h *Handle) Shared() bool { return h.refs.Load() > 1 }

// OpenHandle opens a file that exists, to be shared.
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
