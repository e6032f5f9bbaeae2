package segment

import (
	"io"

	"github.com/klamm/klamm/protocol/batch"
)

// Visitor gets a batch's header, or a whole control batch. It returns io.EOF to stop.
type Visitor func(batch.Batch) error

// readAheadAfter is the number of small batches in a row after which a walk reads more than
// a page at a time.
const readAheadAfter = 256

// walk visits the batches from an index entry at or before offset from. gap is the known
// damage just before a batch, or at the end of the segment for the result.
func (r *Reader) walk(from int64, visit func(b batch.Batch, gap error) error) (gap, err error) {
	buf := ScanBuffers.Get().(*[ScanSize]byte)
	defer ScanBuffers.Put(buf)
	s := r.scanner(0, buf[:0:PageSize])
	e, ok, err := r.Offsets.Floor(ByKey, from-r.Base)
	if ok {
		_, err = s.Jump(e)
	}
	for small := 0; err == nil && s.Position < r.Size; {
		if r.Skip != nil && r.Skip(s.Position) > s.Position {
			gap, s.Position = s.damage("the batches here are damaged"), r.Skip(s.Position)
			continue
		}
		var b batch.Batch
		if b, err = s.Next(); err == nil {
			b, err = s.withMarker(b)
		}
		if err != nil {
			break
		}
		gap, err = nil, visit(b, gap)
		small++
		if b.Size() > 2*PageSize {
			small, s.Buffer = 0, buf[:0:PageSize]
		} else if small == readAheadAfter {
			s.Buffer = buf[:0]
		}
	}
	return gap, err
}

// Tail visits the last batches below an offset: those from the last index entry on.
func (r *Reader) Tail(end int64, visit Visitor) error {
	_, err := r.walk(end-1, func(b batch.Batch, _ error) error {
		if b.BaseOffset() >= end {
			return io.EOF
		}
		return visit(b)
	})
	return ignoreEOF(err)
}

// Source opens the segment that holds an offset, or the first one if all start above it. It
// returns nil at the end of the log.
type Source func(offset int64) (*Reader, error)

// Walk visits the batches that overlap the offsets from up to to (exclusive). It checks
// their framing but not their CRCs, and steps over known damage.
func (open Source) Walk(from, to int64, visit Visitor) error {
	return open.walk(from, to, false, visit)
}

// WalkIntact is like Walk, but fails at known damage.
func (open Source) WalkIntact(from, to int64, visit Visitor) error {
	return open.walk(from, to, true, visit)
}

func (open Source) walk(from, to int64, intact bool, visit Visitor) error {
	for from < to {
		r, err := open(from)
		if r == nil {
			return err
		}
		gap, err := r.walk(from, func(b batch.Batch, gap error) error {
			switch {
			case b.LastOffset() < from:
				return nil
			case intact && gap != nil && b.BaseOffset() > from:
				return gap
			case b.BaseOffset() >= to:
				return io.EOF
			}
			from = b.NextOffset()
			if err := visit(b); err != nil || from < to {
				return err
			}
			return io.EOF
		})
		r.Release()
		if err != nil {
			return ignoreEOF(err)
		}
		if intact && gap != nil {
			return gap
		}
		from = r.End
	}
	return nil
}

func ignoreEOF(err error) error {
	if err == io.EOF {
		return nil
	}
	return err
}
