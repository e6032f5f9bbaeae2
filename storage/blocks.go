package storage

import (
	"fmt"
	"io"
	"math"
	"sync"

	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol"
)

// Blocks are consecutive whole batches from remote storage, in memory. They can be read once.
type Blocks struct {
	Data [][]byte
	// End is the offset at which reads stop.
	End int64
	// Aborted are the aborted transactions that overlap the batches, in the order of their markers.
	Aborted []producer.AbortedTxn
	// Done is called when Data is no longer used, with the offset up to which it was read.
	Done func(next int64)

	mu       sync.Mutex // held while Data is read
	released bool
}

var errRevoked = fmt.Errorf("other readers needed the memory of remote records that the client has not received: %w", protocol.ErrKafkaStorageError)

// Revoke takes the memory away from the slice, whose reads fail from then on.
func (b *Blocks) Revoke() { b.release(b.End) }

func (b *Blocks) release(next int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.released {
		b.Data, b.released = nil, true
		b.Done(next)
	}
}

// blockFile presents blocks as a segment file.
type blockFile struct{ *Blocks }

func (f blockFile) Release() {}

func (f blockFile) ReadAt(p []byte, off int64) (n int, _ error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.released {
		return 0, errRevoked
	}
	for _, data := range f.Data {
		if off < int64(len(data)) {
			if n += copy(p[n:], data[off:]); n == len(p) {
				return n, nil
			}
		}
		off = max(off-int64(len(data)), 0)
	}
	return n, io.EOF
}

func (b *Blocks) reader() *segment.Reader {
	b.mu.Lock()
	defer b.mu.Unlock()
	r := &segment.Reader{
		File:    blockFile{b},
		Dir:     "remote storage",
		End:     math.MaxInt64,
		Offsets: segment.View{EntrySize: segment.OffsetEntrySize},
	}
	for _, data := range b.Data {
		r.Size += int64(len(data))
	}
	return r
}

func (b *Blocks) read(q segment.Query) (*Slice, error) {
	q.Limit = min(q.Limit, b.End)
	selected, _, err := b.reader().Select(&q)
	if err != nil || selected.Size == 0 {
		b.release(q.Offset)
		return emptySlice, err
	}
	return &Slice{
		blocks:   b,
		next:     min(selected.Next, b.End),
		read:     selected.Span,
		position: selected.Position,
		size:     int(selected.Size),
	}, nil
}

func (b *Blocks) readRecords(q segment.Query) (*Slice, error) {
	for {
		s, err := b.read(q)
		if s.size == 0 {
			return s, err
		}
		hasRecords, err := s.skipEmptyBatches(b.reader())
		if err != nil {
			s.Release()
			return emptySlice, err
		}
		s.emptied = !hasRecords
		if hasRecords || s.next >= min(q.Limit, b.End) {
			return s, nil
		}
		q.Offset, q.Start, q.Exact = s.next, s.read.End(), true
	}
}

// Read is like Log.ReadRecords, and also returns the aborted transactions of the slice.
func (b *Blocks) Read(offset int64, maxBytes int, limit int64, minOneBatch bool) (_ *Slice, aborted []AbortedTransaction, _ error) {
	s, err := b.readRecords(segment.Query{Offset: offset, Limit: limit, MaxBytes: maxBytes, MinOneBatch: minOneBatch})
	for _, t := range b.Aborted {
		if t.LastOffset >= offset && t.FirstOffset < s.next {
			aborted = append(aborted, AbortedTransaction{t.ProducerID, t.FirstOffset})
		}
	}
	return s, aborted, err
}

// ReadOutline is like Log.ReadOutline.
func (b *Blocks) ReadOutline(req OutlineRequest, limit int64) (*Slice, []BatchOutline, error) {
	o := outliner{next: req.From, to: req.To}
	s, err := b.read(o.query(req, limit))
	if req.ReadCommitted {
		markAborted(b.Aborted, o.batches)
	}
	return s, o.batches, err
}

// OffsetForTimestamp returns the first record at or after both a time and an offset. It does not
// call Done.
func (b *Blocks) OffsetForTimestamp(timestampMs, from int64) (TimestampOffset, bool, error) {
	found, ok, err := b.reader().FindTime(timestampMs, from, from)
	return TimestampOffset(found), ok && found.Offset < b.End, err
}
