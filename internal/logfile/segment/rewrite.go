package segment

import (
	"fmt"

	"github.com/klamm/klamm/storage/vfs"
)

// Rewriter writes bytes of a file again, unchanged. After a failed write to the disk, Linux keeps the pages in its cache
// and marks them as clean, so no later sync would write them (Rebello et al., USENIX ATC 2020).
type Rewriter struct {
	File vfs.File

	start, end int64 // of the bytes that have yet to be written
	err        error
}

// Add takes a range that has just been read and checked. It does not wait long with it, so its pages are still cached.
func (r *Rewriter) Add(position, size int64) {
	if position != r.end || r.end-r.start >= ScanSize {
		r.write()
		r.start = position
	}
	r.end = position + size
}

// Finish writes the rest, and returns the first error.
func (r *Rewriter) Finish() error {
	r.write()
	return r.err
}

func (r *Rewriter) write() {
	if r.start == r.end {
		return
	}
	buf := ScanBuffers.Get().(*[ScanSize]byte)
	defer ScanBuffers.Put(buf)
	for r.start < r.end && r.err == nil {
		p := buf[:min(ScanSize, r.end-r.start)]
		if n, err := r.File.ReadAt(p, r.start); n < len(p) {
			r.err = fmt.Errorf("read position %d again: %w", r.start, err)
		} else {
			_, r.err = r.File.WriteAt(p, r.start)
		}
		r.start += int64(len(p))
	}
}
