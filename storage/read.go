package storage

import (
	"fmt"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol"
)

// Read returns whole batches of one segment, starting with the batch that holds offset. That batch
// may begin before offset, and the reader then skips its earlier records. All returned records are
// below limit, which is the high watermark, the last stable offset, or math.MaxInt64. The batches
// do not exceed maxBytes, except for the first one if minOneBatch is set. The slice is empty if
// nothing fits.
//
// Read copies nothing: the caller sends the bytes from the file or reads them, and releases the
// slice. It returns protocol.ErrOffsetOutOfRange below the log start offset and above the LEO. For
// a damaged file it returns protocol.ErrCorruptMessage, with the file's name and the position.
func (l *Log) Read(offset int64, maxBytes int, limit int64, minOneBatch bool) (*Slice, error) {
	return l.read(segment.Query{Offset: offset, Limit: limit, MaxBytes: maxBytes, MinOneBatch: minOneBatch})
}

// segmentRead is a read in one segment. It holds the segment's files, and needs no lock.
type segmentRead struct {
	segment.Reader
	slice  Slice // the fields that do not depend on the batches
	verify bool
	active bool // the segment is the last one
}

func (l *Log) read(q segment.Query) (*Slice, error) {
	for limit := q.Limit; ; {
		var r segmentRead
		if ok, err := l.beginRead(&r, &q); err != nil {
			return nil, err
		} else if !ok {
			return emptySlice, nil
		}
		selected, found, err := r.Select(&q)
		r.Offsets.Release()
		if found {
			l.addHint(&r, selected)
			return r.finish(selected)
		}
		if err = l.readFailed(err); err == nil {
			err = r.checkGap() // the segment ends before the offset, as after a compaction
		}
		r.File.Release()
		if err != nil {
			return nil, err
		}
		if q.Offset = r.End; q.Offset >= limit {
			return emptySlice, nil
		}
	}
}

// beginRead opens the segment that holds a query's offset, and adapts the query to it. It
// reports false if there is nothing to read.
func (l *Log) beginRead(r *segmentRead, q *segment.Query) (bool, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usableLocked(); err != nil {
		return false, err
	}
	start := l.localStartLocked()
	if q.Offset < start || q.Offset > l.leo {
		return false, protocol.Errorf(protocol.ErrOffsetOutOfRange, "offset %d is not between %d and %d", q.Offset, start, l.leo)
	}
	l.unread = 0
	if q.Limit = min(q.Limit, l.leo); q.Offset >= q.Limit {
		return false, nil
	}
	i := l.segmentIndexLocked(q.Offset)
	if i < 0 {
		return false, fmt.Errorf("%s has no segment for offset %d between log start %d and end %d", l.path, q.Offset, start, l.leo)
	}
	s := l.segments[i]
	err := l.readyLocked(s)
	if err == nil {
		r.Reader, err = l.readerLocked(i)
	}
	if err != nil {
		return false, err
	}
	r.slice = Slice{
		log: l, segment: s.Base, offset: q.Offset, file: s.File, swaps: l.swaps.Load(),
		compacted: l.cfg.Compaction.Enabled || s.Base < l.compaction.firstDirty,
	}
	r.verify, r.active = q.Offset < l.damage.verifyBelow, i == len(l.segments)-1
	q.Start, q.Exact = s.FindHint(q.Offset)
	if err := l.avoidDamageLocked(s, &r.Reader, q); err != nil {
		r.Release()
		return false, err
	}
	return true, nil
}

// backlogReadBytes is the size from which a read that leaves records behind is taken for that of a lagging consumer.
const backlogReadBytes = 128 << 10

// finish returns the selected batches. The slice takes over the reference to the file.
func (r *segmentRead) finish(selected segment.Selection) (*Slice, error) {
	if selected.Size == 0 {
		r.File.Release()
		return emptySlice, nil
	}
	s := new(r.slice)
	s.read, s.next, s.position, s.size = selected.Span, selected.Next, selected.Position, int(selected.Size)
	s.file.Narrow(s.read.End())
	if selected.Size >= backlogReadBytes && selected.End() < r.Size {
		// Select reads a batch header at the end of each read before the bytes in front of it. If the read-ahead
		// has not reached that header, the reader waits for the disk, and the kernel takes its reads for random.
		s.file.ExpectSequentialReads()
	}
	if r.verify {
		if err := s.Verify(); err != nil {
			s.Release()
			return nil, err
		}
	}
	return s, nil
}

// addHint records where the next read will probably start.
func (l *Log) addHint(r *segmentRead, selected segment.Selection) {
	if selected.Resume < 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := l.segmentIndexLocked(selected.Resume); i >= 0 && l.segments[i].Base == r.Base && l.segments[i].File == r.slice.file {
		l.segments[i].AddHint(selected.Resume, selected.End())
	}
}
