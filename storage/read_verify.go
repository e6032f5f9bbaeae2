package storage

import (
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
	return gap.verify(r.End, true)
}

// Verify checks the batches of the slice. If they are damaged it returns an error, and the
// log lists the damage soon.
func (s *Slice) Verify() error {
	if s.file == nil {
		return nil
	}
	// Only a store that verifies reads is sure to have its suspicions settled.
	return s.verify(s.offset, s.log.opts.verifyReads != VerifyNone)
}

// verify also expects the batches to reach an offset. With suspects, it fails for what may be
// harmless too, until the segment has been inspected.
func (s *Slice) verify(to int64, suspects bool) error {
	l := s.log
	l.mu.Lock()
	scan := l.scanLocked(s.file, s.segment, s.read.End(), s.next)
	suspicious := suspects && !l.damage.onlyReplica && !l.damage.inspected[s.segment]
	l.mu.Unlock()
	var found *damage.Range
	scan.Start, scan.From, scan.To = s.read.Position, s.offset, to
	scan.Found = func(r damage.Range) bool {
		if !r.Suspected || suspicious {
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
