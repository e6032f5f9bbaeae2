package storage

import (
	"errors"
	"fmt"
	"io"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol"
)

// Read returns whole batches from the one that holds offset on, of one
// segment: none that reaches limit (exclusive; the high watermark, the last
// stable offset, or math.MaxInt64 for everything), and not more than maxBytes,
// unless already the first is larger and minOneBatch is set. The slice is empty
// where nothing fits. The first batch may begin before offset: a reader skips
// what it has.
//
// Nothing is copied: the caller sends the bytes from the file or reads them,
// and releases the slice. It fails with protocol.ErrOffsetOutOfRange below the
// log start and above the log end, and with ErrCorruptMessage, naming file and
// position, where the file does not hold what it should.
func (l *Log) Read(offset int64, maxBytes int, limit int64, minOneBatch bool) (*Slice, error) {
	r := reader{log: l, offset: offset, limit: limit}
	return r.read(maxBytes, minOneBatch)
}

func (r *reader) read(maxBytes int, minOneBatch bool) (*Slice, error) {
	l, limit := r.log, r.limit
	for {
		found, err := r.openSegment()
		if err != nil {
			return nil, err
		}
		if !found {
			return emptySlice, nil
		}
		slice, err := r.slice(maxBytes, minOneBatch)
		r.offsets.Release()
		if slice != nil && slice.file != nil {
			// The slice has taken over the hold on the file.
			if r.verify {
				if err := slice.Verify(); err != nil {
					slice.Release()
					return nil, err
				}
			}
			return slice, nil
		}
		if err = l.readFailed(err); err == nil && slice == nil {
			// The segment ends before the offset: compaction has left a gap.
			err = r.checkGap()
		}
		if r.file.Release(); err != nil {
			return nil, err
		}
		if slice != nil {
			return slice, nil
		}
		r.offset = r.end
		if r.offset >= limit {
			return emptySlice, nil
		}
	}
}

// reader finds the batches of one read. It holds the segment's file and looks
// into it without the log's lock.
type reader struct {
	log           *Log
	offset, limit int64
	// outline, if set, gets every batch of the slice, and may end it early.
	outline *outliner

	base    int64
	file    *segment.Handle
	path    string
	offsets segment.View
	size    int64 // of the segment's whole batches
	end     int64 // offset behind the segment
	last    bool  // it is the active segment
	start   int64 // position of the batch that starts at offset, if exact
	exact   bool
	floor   int64 // position after the damage that precedes offset
	verify  bool
	swaps   int64
	next    int64 // an offset above all records of the slice

	compacted bool
}

// openSegment takes hold of the segment that has offset. It reports false
// where there is nothing to read there.
func (r *reader) openSegment() (bool, error) {
	l := r.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usableLocked(); err != nil {
		return false, err
	}
	if r.offset < l.logStart || r.offset > l.leo {
		return false, protocol.Errorf(protocol.ErrOffsetOutOfRange,
			"offset %d is not between %d and %d", r.offset, l.logStart, l.leo)
	}
	l.unread = 0
	r.limit = min(r.limit, l.leo)
	if r.offset >= r.limit {
		return false, nil
	}
	i := l.segmentIndexLocked(r.offset)
	if i < 0 {
		return false, fmt.Errorf("%s has no segment for offset %d between log start %d and end %d",
			l.path, r.offset, l.logStart, l.leo)
	}
	if err := l.openReaderLocked(r, i); err != nil {
		return false, err
	}
	err := r.avoidDamageLocked(l.segments[i])
	if err != nil {
		r.offsets.Release()
		r.file.Release()
	}
	return err == nil, err
}

// openReaderLocked takes hold of segment i.
func (l *Log) openReaderLocked(r *reader, i int) error {
	s := l.segments[i]
	if err := l.readyLocked(s); err != nil {
		return err
	}
	file, err := l.openLocked(s)
	if err != nil {
		return err
	}
	if r.offsets, err = l.viewLocked(s, &s.Offsets, segment.IndexSuffix); err != nil {
		return err
	}
	file.Retain()
	r.base, r.file, r.path, r.size = s.Base, file, l.path, s.Size
	r.end, r.last = l.endLocked(i), i == len(l.segments)-1
	r.swaps, r.compacted = l.swaps.Load(), l.cfg.Compaction.Enabled || s.Base < l.compaction.firstDirty
	r.start, r.exact = s.FindHint(r.offset)
	return nil
}

// slice returns what to read; nil where the segment has nothing at or behind
// the offset. A slice that is not empty has taken over the hold on the file.
func (r *reader) slice(maxBytes int, minOneBatch bool) (*Slice, error) {
	page := segment.PageBuffers.Get().(*[segment.PageSize]byte)
	defer segment.PageBuffers.Put(page)
	walk := segment.Scanner{File: r.file, Dir: r.path, Base: r.base, Position: r.start, End: r.size, Buffer: page[:0]}
	if !r.exact {
		if err := r.seek(&walk); err != nil {
			if errors.Is(err, io.EOF) {
				return nil, nil
			}
			return nil, err
		}
	}
	start := walk.Position
	if start >= r.size {
		return nil, nil
	}
	end, err := r.findEnd(&walk, start+int64(max(maxBytes, 0)), minOneBatch)
	if err != nil {
		return nil, err
	}
	if end == start {
		return emptySlice, nil
	}
	return &Slice{
		log: r.log, segment: r.base, offset: r.offset, read: span{start, end - start}, next: r.next,
		file: r.file, position: start, size: int(end - start), swaps: r.swaps, compacted: r.compacted,
	}, nil
}

// seek moves to the batch that holds the offset, or to the first behind it;
// io.EOF where there is none.
func (r *reader) seek(walk *segment.Scanner) error {
	walk.Position = r.floor
	if err := r.skip(walk, r.offset); err != nil {
		return err
	}
	for next := r.base; ; {
		at := walk.Position
		b, err := walk.Next()
		if err != nil {
			return err
		}
		if b.BaseOffset() < next || b.LastOffset() >= r.end {
			return r.damaged(walk, at)
		}
		if next = b.NextOffset(); next > r.offset {
			walk.Position = at
			return nil
		}
	}
}

// skip moves to the last indexed batch that ends at or below an offset, if it
// is in front.
func (r *reader) skip(walk *segment.Scanner, offset int64) error {
	e, ok, err := r.offsets.Floor(segment.ByKey, offset-r.base)
	if err == nil && ok && e.Value > walk.Position {
		_, err = walk.Jump(e)
	}
	if err != nil {
		return fmt.Errorf("read index of segment %d in %s: %w", r.base, r.path, err)
	}
	return nil
}

// findEnd returns the position behind the last batch that may be read.
func (r *reader) findEnd(walk *segment.Scanner, maxPosition int64, minOneBatch bool) (int64, error) {
	start := walk.Position
	r.next = r.end
	if r.outline == nil {
		if maxPosition >= r.size && r.limit >= r.end {
			return r.size, nil
		}
		if err := r.skipWithin(walk, maxPosition); err != nil {
			return 0, err
		}
	}
	next := int64(-1)
	for {
		at := walk.Position
		b, err := walk.Next()
		if errors.Is(err, io.EOF) {
			return r.remember(next, at), nil
		}
		if err != nil {
			return 0, err
		}
		if b.BaseOffset() < next || b.LastOffset() >= r.end {
			return 0, r.damaged(walk, at)
		}
		fits := walk.Position <= maxPosition || at == start && minOneBatch
		if !fits || b.NextOffset() > r.limit {
			r.next = b.BaseOffset()
			return r.remember(b.BaseOffset(), at), nil
		}
		next = b.NextOffset()
		if r.outline != nil && !r.outline.add(b, at) {
			r.next = next
			return r.remember(next, walk.Position), nil
		}
	}
}

// skipWithin moves past the batches that are surely below both maxPosition and the limit.
func (r *reader) skipWithin(walk *segment.Scanner, maxPosition int64) error {
	e, ok, err := r.offsets.Floor(segment.ByValue, min(maxPosition, r.size-1))
	if ok && r.limit < r.end && e.Key >= r.limit-r.base {
		e, ok, err = r.offsets.Floor(segment.ByKey, r.limit-1-r.base)
	}
	if err == nil && ok && e.Value > walk.Position {
		_, err = walk.Jump(e)
	}
	if err != nil {
		return fmt.Errorf("read index of segment %d in %s: %w", r.base, r.path, err)
	}
	return nil
}

// remember notes where the next read will probably start, and returns it.
func (r *reader) remember(offset, position int64) int64 {
	if offset < 0 {
		return position
	}
	l := r.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := l.segmentIndexLocked(offset); i >= 0 && l.segments[i].Base == r.base && l.segments[i].File == r.file {
		l.segments[i].AddHint(offset, position)
	}
	return position
}
