package storage

import (
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/klamm/klamm/internal/logfile/segment"
)

// Slice is a run of whole batches in one segment file. Its bytes do not change until
// Release, whatever happens to the log. It needs a descriptor only while it is read, so
// one fetch can cover more partitions than the process has descriptors.
type Slice struct {
	log      *Log
	segment  int64        // base offset
	offset   int64        // the requested one
	read     segment.Span // before empty batches were left out
	next     int64
	file     *segment.Handle // nil for an empty slice
	blocks   *Blocks         // replaces log and file for remote records
	held     *os.File        // set by File
	position int64
	size     int
	swaps    int64 // Log.swaps at the read

	compacted bool            // it may have empty batches
	emptied   bool            // it is remote, and has only an empty batch
	spans     *[]segment.Span // set if it is not contiguous; a pointer keeps Slice comparable
}

// Outdated reports whether the cleaner has changed the log since the read. The bytes are
// still valid, but the transaction index may no longer list those that were aborted.
func (s *Slice) Outdated() bool { return s.log != nil && s.log.swaps.Load() != s.swaps }

// NextOffset returns an offset above all records of the slice and not beyond the next batch.
func (s *Slice) NextOffset() int64 { return s.next }

// emptySlice is shared by all reads that return nothing.
var emptySlice = &Slice{}

// Remote reports whether the batches come from remote storage.
func (s *Slice) Remote() bool { return s.blocks != nil }

// Emptied reports whether a remote slice has no records, because compaction has removed them.
func (s *Slice) Emptied() bool { return s.emptied }

// Size is the number of bytes.
func (s *Slice) Size() int { return s.size }

// ReadAt reads bytes of the slice; off counts from its start. An I/O error takes the
// log directory offline.
func (s *Slice) ReadAt(p []byte, off int64) (int, error) {
	if off >= int64(s.size) {
		return 0, io.EOF
	}
	short := int64(len(p)) > int64(s.size)-off
	if short {
		p = p[:int64(s.size)-off]
	}
	n, err := s.readFile(p, off)
	switch {
	case n == len(p) && short:
		return n, io.EOF
	case n == len(p):
		return n, nil
	case s.blocks != nil:
		return n, err
	}
	path, at := filepath.Join(s.log.Path(), segment.FileName(s.segment, segment.LogSuffix)), s.position+off+int64(n)
	if err == nil || err == io.EOF {
		return n, s.log.readFailed(&segment.Damage{Path: path, Position: at, Reason: "unexpected end of file"})
	}
	return n, s.log.readFailed(fmt.Errorf("read %s at %d: %w", path, at, err))
}

// File returns the file and the position of the slice in it, for sendfile. The file
// stays open until Release. If File reports false, the caller uses ReadAt.
func (s *Slice) File() (*os.File, int64, bool) {
	if s.file != nil && s.held == nil && s.spans == nil {
		s.held = s.file.Hold()
	}
	return s.held, s.position, s.held != nil
}

// Release releases the file. Call it once, and do not use the slice afterwards.
func (s *Slice) Release() {
	if s.blocks != nil {
		s.blocks.release(s.next)
	}
	if s.held != nil {
		s.file.Unhold()
	}
	if s.file != nil {
		s.file.ReleaseNarrowed(s.read.End())
	}
}

// Bytes reads the whole slice into a new buffer.
func (s *Slice) Bytes() ([]byte, error) {
	p := make([]byte, s.size)
	if s.size == 0 {
		return p, nil
	}
	if _, err := s.ReadAt(p, 0); err != nil {
		return nil, err
	}
	return p, nil
}
