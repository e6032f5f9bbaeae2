package segment

import (
	"errors"
	"fmt"
	"io"

	"github.com/klamm/klamm/protocol/batch"
)

// File holds the batches of a segment. *Handle implements it.
type File interface {
	io.ReaderAt
	Release()
}

// Reader is an open segment that can be read without its log's lock.
type Reader struct {
	File      File
	Dir       string
	Base, End int64 // offsets; End is the next segment's base, or the log end offset
	Size      int64
	Offsets   View
	// Skip returns the end of the known damage at a position, or the position itself if there is no
	// damage. Scans of the segment use it to step over damage. It may be nil.
	Skip func(position int64) int64
}

// Release ends the use of the reader.
func (r *Reader) Release() {
	r.File.Release()
	r.Offsets.Release()
}

func (r *Reader) scanner(position int64, buffer []byte) Scanner {
	return Scanner{File: r.File, Dir: r.Dir, Base: r.Base, Position: position, End: r.Size, Buffer: buffer}
}

// Span is a range of bytes in a segment file.
type Span struct{ Position, Size int64 }

// End returns the position after the span.
func (s Span) End() int64 { return s.Position + s.Size }

// Query selects consecutive whole batches.
type Query struct {
	// The first selected batch holds Offset, or is the first batch after it. All selected records
	// are below Limit.
	Offset, Limit int64
	// MaxBytes limits the size of the batches. With MinOneBatch, the first one may exceed it.
	MaxBytes    int
	MinOneBatch bool
	// Start is the file position of the first batch to select, or of an earlier batch. Exact is set
	// if it is the position of the first batch to select.
	Start int64
	Exact bool
	// Visit, if set, gets the header of each selected batch. It returns false to select no more.
	Visit func(b batch.Batch, position int64) bool
}

// Selection is the result of a Query.
type Selection struct {
	Span
	// Next is the offset at which to continue. It is above all selected offsets, and not above the
	// base offset of the next batch.
	Next int64
	// Resume is an offset whose read can start at the end of the span, or −1 if none is known.
	Resume int64
}

// Select finds the batches of a query, reading only their headers. The span is empty if the first
// batch does not fit. ok is false if the segment has no batch at or after the offset.
func (r *Reader) Select(q *Query) (_ Selection, ok bool, err error) {
	page := PageBuffers.Get().(*[PageSize]byte)
	defer PageBuffers.Put(page)
	s := r.scanner(q.Start, page[:0])
	if !q.Exact {
		err = r.seek(&s, q.Offset)
	}
	if errors.Is(err, io.EOF) || (err == nil && s.Position >= r.Size) {
		return Selection{}, false, nil
	}
	if err != nil {
		return Selection{}, false, err
	}
	selected, err := r.selectFrom(&s, q)
	return selected, err == nil, err
}

// seek moves to the batch that holds an offset, or to the first one after it. It returns io.EOF
// if there is none.
func (r *Reader) seek(s *Scanner, offset int64) error {
	if err := r.jumpTo(s, offset); err != nil {
		return err
	}
	for next := r.Base; ; {
		at := s.Position
		b, err := r.nextInOrder(s, next)
		if err != nil {
			return err
		}
		if next = b.NextOffset(); next > offset {
			s.Position = at
			return nil
		}
	}
}

// nextInOrder returns the next batch. It returns a Damage error if the batch starts below the given
// offset, or extends past the segment's end offset.
func (r *Reader) nextInOrder(s *Scanner, from int64) (batch.Batch, error) {
	at := s.Position
	b, err := s.Next()
	if err == nil && (b.BaseOffset() < from || b.LastOffset() >= r.End) {
		return nil, &Damage{Path: s.Path(), Position: at, Reason: "the offset is out of order or outside of the segment"}
	}
	return b, err
}

// selectFrom selects batches from the scanner's position on.
func (r *Reader) selectFrom(s *Scanner, q *Query) (Selection, error) {
	start := s.Position
	maxPosition := start + int64(max(q.MaxBytes, 0))
	upTo := func(end, next, resume int64) Selection { return Selection{Span{start, end - start}, next, resume} }
	if q.Visit == nil {
		if maxPosition >= r.Size && q.Limit >= r.End {
			return upTo(r.Size, r.End, -1), nil
		}
		if err := r.jumpWithin(s, maxPosition, q.Limit); err != nil {
			return Selection{}, err
		}
	}
	for next := int64(-1); ; {
		at := s.Position
		b, err := r.nextInOrder(s, next)
		if errors.Is(err, io.EOF) {
			return upTo(at, r.End, next), nil
		}
		if err != nil {
			return Selection{}, err
		}
		if fits := s.Position <= maxPosition || (at == start && q.MinOneBatch); !fits || b.NextOffset() > q.Limit {
			return upTo(at, b.BaseOffset(), b.BaseOffset()), nil
		}
		next = b.NextOffset()
		if q.Visit != nil && !q.Visit(b, at) {
			return upTo(s.Position, next, next), nil
		}
	}
}

// jumpTo moves forward to the last indexed batch that ends at or below an offset.
func (r *Reader) jumpTo(s *Scanner, offset int64) error {
	e, ok, err := r.Offsets.Floor(ByKey, offset-r.Base)
	return r.jump(s, e, ok, err)
}

// jumpWithin moves forward to the last indexed batch below both maxPosition and the limit.
func (r *Reader) jumpWithin(s *Scanner, maxPosition, limit int64) error {
	e, ok, err := r.Offsets.Floor(ByValue, min(maxPosition, r.Size-1))
	if ok && limit < r.End && e.Key >= limit-r.Base {
		return r.jumpTo(s, limit-1)
	}
	return r.jump(s, e, ok, err)
}

// jump moves forward to the result of an index lookup.
func (r *Reader) jump(s *Scanner, e Entry, ok bool, err error) error {
	if err == nil && ok && e.Value > s.Position {
		_, err = s.Jump(e)
	}
	if err != nil {
		return fmt.Errorf("read index of segment %d in %s: %w", r.Base, r.Dir, err)
	}
	return nil
}

// NonEmpty returns the runs of batches in a span that compaction has not emptied, and the span's
// last batch.
func (r *Reader) NonEmpty(within Span) (runs []Span, last Span, _ error) {
	page := PageBuffers.Get().(*[PageSize]byte)
	defer PageBuffers.Put(page)
	s := r.scanner(within.Position, page[:0])
	for s.End = within.End(); s.Position < s.End; {
		b, err := s.Next()
		if err != nil {
			return nil, Span{}, err
		}
		last = Span{s.Position - int64(b.Size()), int64(b.Size())}
		switch n := len(runs) - 1; {
		case b.RecordCount() == 0 && b.Size() == batch.HeaderSize:
		case n >= 0 && runs[n].End() == last.Position:
			runs[n].Size += last.Size
		default:
			runs = append(runs, last)
		}
	}
	return runs, last, nil
}
