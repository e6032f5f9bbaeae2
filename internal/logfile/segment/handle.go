package segment

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/klamm/klamm/internal/logfile/filecache"
	"github.com/klamm/klamm/storage/vfs"
)

// Handle is an open file with a reference count, shared by a segment and its readers. A read
// in progress therefore survives the removal or replacement of the segment.
type Handle struct {
	*filecache.File
	refs atomic.Int32

	mu sync.Mutex
	// ends has a position for each reference that reads nothing beyond it.
	ends []int64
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

// Narrow declares that the caller's reference reads nothing beyond a position. The caller must
// release it with ReleaseNarrowed.
func (h *Handle) Narrow(end int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ends = append(h.ends, end)
}

// ReleaseNarrowed is Release after Narrow.
func (h *Handle) ReleaseNarrowed(end int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	i := slices.Index(h.ends, end)
	h.ends = slices.Delete(h.ends, i, i+1)
	h.Release()
}

// SharedBeyond reports whether another reference than the caller's may read beyond a position.
func (h *Handle) SharedBeyond(position int64) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return int(h.refs.Load()) > 1+len(h.ends) || slices.ContainsFunc(h.ends, func(end int64) bool { return end > position })
}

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
