package storage

import (
	"io"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/storage/internal/damage"
)

// Verification says which batches Log.Read checks before it returns them. A check copies
// bytes that the kernel would otherwise send directly.
type Verification int

// The choices.
const (
	VerifyNone Verification = iota
	// VerifyPreexisting checks the batches that the log had when it was opened.
	VerifyPreexisting
	VerifyAll
)

// avoidDamageLocked confines a read to the intact part of a segment around its offset.
func (l *Log) avoidDamageLocked(s *segment.Segment, r *segment.Reader, q *segment.Query) error {
	var floor int64 // the position after the damage that precedes the offset
	for _, bad := range l.damage.ranges[s] {
		if l.damage.ends.isSkipped(bad) {
			continue
		}
		if q.Offset < bad.From {
			r.Size, r.End = bad.Start, bad.From
			break
		}
		if q.Offset < bad.To {
			return l.rangeErrLocked(bad)
		}
		floor = bad.End
	}
	if !q.Exact || q.Start < floor || q.Start >= r.Size {
		q.Start, q.Exact = floor, false
	}
	return nil
}

// checkGap returns an error if the segment may have lost its last batches.
func (r *segmentRead) checkGap() error {
	if !r.verify || r.active {
		return nil
	}
	gap := r.slice
	gap.next, gap.read = r.End, segment.Span{Position: r.Size}
	return gap.verify(gap.file, r.End, true)
}

// Verify checks the batches of the slice. If they are damaged it returns an error, and the
// log lists the damage soon.
func (s *Slice) Verify() error { return s.verifyIn(s.file) }

// VerifiedBytes is Verify and Bytes with one read of the file.
func (s *Slice) VerifiedBytes() ([]byte, error) {
	data, err := s.Bytes()
	if err != nil {
		return nil, err
	}
	var file io.ReaderAt = s.file
	if s.spans == nil {
		file = bufferedFile{s.file, s.position, data}
	}
	if err := s.verifyIn(file); err != nil {
		return nil, err
	}
	return data, nil
}

// bufferedFile is a file of which one range is already in memory.
type bufferedFile struct {
	file     io.ReaderAt
	position int64
	data     []byte
}

func (f bufferedFile) ReadAt(p []byte, position int64) (int, error) {
	if at := position - f.position; at >= 0 && at+int64(len(p)) <= int64(len(f.data)) {
		return copy(p, f.data[at:]), nil
	}
	return f.file.ReadAt(p, position)
}

func (s *Slice) verifyIn(file io.ReaderAt) error {
	if s.file == nil {
		return nil
	}
	// Only a store that verifies reads is sure to have its suspicions settled.
	return s.verify(file, s.offset, s.log.opts.verifyReads != VerifyNone)
}

// verify also expects the batches to reach an offset. With suspects, it fails for what may be
// harmless too, until the segment has been inspected.
func (s *Slice) verify(file io.ReaderAt, to int64, suspects bool) error {
	l := s.log
	l.mu.Lock()
	scan := l.scanLocked(file, s.segment, s.read.End(), s.next)
	suspicious := suspects && !l.damage.onlyReplica && !l.damage.inspected[s.segment]
	ends := l.damage.ends
	l.mu.Unlock()
	var found *damage.Range
	scan.Start, scan.From, scan.To = s.read.Position, s.offset, to
	scan.Found = func(r damage.Range) bool {
		if !r.Suspected || (suspicious && !ends.isSkipped(r)) {
			found = &r
		}
		return found == nil
	}
	if err := scan.Run(); err != nil || found == nil {
		return l.readFailed(err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.inspectSoonLocked(s.segment)
	// The inspection decides. Until then the reader retries, and gets what precedes the damage.
	found.Suspected = l.opts.verifyReads != VerifyNone
	return l.rangeErrLocked(*found)
}
