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
func (r *reader) avoidDamageLocked(s *segment.Segment) error {
	r.floor, r.verify = 0, r.offset < r.log.damage.verifyBelow
	for _, bad := range r.log.damage.ranges[s] {
		if r.offset < bad.From {
			r.size, r.end = bad.Start, bad.From
			break
		}
		if r.offset < bad.To {
			return r.log.rangeErrLocked(bad)
		}
		r.floor = bad.End
	}
	r.exact = r.exact && r.floor <= r.start && r.start < r.size
	return nil
}

// damaged returns the error for a batch with an impossible offset.
func (r *reader) damaged(walk *segment.Scanner, position int64) error {
	return &segment.Damage{Path: walk.Path(), Position: position, Reason: "the offset is out of order or outside of the segment"}
}

// checkGap returns an error if the segment may have lost its last batches.
func (r *reader) checkGap() error {
	if !r.verify || r.last {
		return nil
	}
	gap := Slice{log: r.log, file: r.file, segment: r.base, offset: r.offset, next: r.end, read: span{position: r.size}}
	return gap.verify(r.end)
}

// Verify checks the batches of the slice. If they are damaged it returns an error, and the
// log lists the damage soon.
func (s *Slice) Verify() error {
	if s.file == nil {
		return nil
	}
	return s.verify(s.offset)
}

// verify also expects the batches to reach an offset.
func (s *Slice) verify(to int64) error {
	l := s.log
	l.mu.Lock()
	scan := l.scanLocked(s.file, s.segment, s.read.position+s.read.size, s.next)
	// Only a store that verifies reads is sure to have its suspicions settled.
	suspicious := l.opts.verifyReads != VerifyNone && !l.damage.inspected[s.segment]
	l.mu.Unlock()
	var found *damage.Range
	scan.Start, scan.From, scan.To = s.read.position, s.offset, to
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
