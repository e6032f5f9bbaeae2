package storage

import (
	"errors"
	"io"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// TimestampOffset is a record found by time.
type TimestampOffset struct {
	Offset      int64
	TimestampMs int64
	Epoch       protocol.LeaderEpoch // in which it was appended; −1 unknown
}

// OffsetForTimestamp returns the first record whose timestamp is at or after
// the one given, in ms; false where there is none. Timestamps need not rise:
// it is the first in the order of offsets.
func (l *Log) OffsetForTimestamp(timestampMs int64) (TimestampOffset, bool, error) {
	return l.search(timestampMs, l.LogStartOffset(), func(s *timeSearch) (int64, error) { return s.nearest(timestampMs) })
}

// OffsetOfMaxTimestamp returns the first record with the largest timestamp of
// all (KIP-734); false in a log without records or timestamps. As in Kafka, a
// record below the log start counts for as long as its segment is there.
func (l *Log) OffsetOfMaxTimestamp() (TimestampOffset, bool, error) {
	largest := int64(segment.NoTimestamp)
	var where int64
	for from := int64(0); ; {
		s, err := l.openTimes(from)
		if err != nil {
			return TimestampOffset{}, false, err
		}
		if s == nil {
			break
		}
		if s.max.Key > largest {
			largest, where = s.max.Key, s.base+s.max.Value
		}
		from = s.end
		s.done()
	}
	if largest == segment.NoTimestamp {
		return TimestampOffset{}, false, nil
	}
	return l.search(largest, 0, func(*timeSearch) (int64, error) { return where, nil })
}

// timeSearch looks for a timestamp in one segment, without the log's lock.
type timeSearch struct {
	reader
	times segment.View
	max   segment.Entry // largest timestamp, and the offset relative to the base where it is
}

func (s *timeSearch) done() {
	s.file.Release()
	s.offsets.Release()
	s.times.Release()
}

// search returns the first record at or after a time and at or after the offset
// start. near gives an offset in a segment before which none can be.
func (l *Log) search(timestampMs, start int64, near func(*timeSearch) (int64, error)) (TimestampOffset, bool, error) {
	for from := start; ; {
		s, err := l.openTimes(from)
		if err != nil || s == nil {
			return TimestampOffset{}, false, err
		}
		var found TimestampOffset
		ok := false
		if s.max.Key >= timestampMs {
			var offset int64
			if offset, err = near(s); err == nil {
				found, ok, err = s.find(timestampMs, max(offset, from), start)
			}
		}
		s.done()
		if ok || err != nil {
			return found, ok, l.walkFailed(err)
		}
		from = s.end
	}
}

// openTimes takes hold of the segment that has an offset; nil at the log end.
func (l *Log) openTimes(from int64) (*timeSearch, error) {
	l.mu.Lock()
	for l.usableLocked() == nil {
		seg := l.segments[max(l.segmentIndexLocked(from), 0)]
		if !unconfirmed(seg) {
			break
		}
		l.mu.Unlock()
		if err := l.confirmMaxTimestamp(seg); err != nil {
			return nil, err
		}
		l.mu.Lock()
	}
	defer l.mu.Unlock()
	if err := l.usableLocked(); err != nil {
		return nil, err
	}
	if from >= l.leo {
		return nil, nil
	}
	i := max(l.segmentIndexLocked(from), 0)
	s := &timeSearch{reader: reader{log: l, offset: from}}
	seg := l.segments[i]
	if seg.Claim != nil {
		return nil, seg.Claim.Damage
	}
	if err := l.openReaderLocked(&s.reader, i); err != nil {
		return nil, err
	}
	var err error
	if s.times, err = l.viewLocked(seg, &seg.Times, segment.TimeIndexSuffix); err != nil {
		s.file.Release()
		s.offsets.Release()
		return nil, err
	}
	s.max = segment.Entry{Key: seg.MaxTimestamp, Value: seg.OffsetOfMax - seg.Base}
	return s, nil
}

// nearest returns an offset before which the segment has no record at or after a time. It
// uses an index entry only if that matches its batch.
func (s *timeSearch) nearest(timestampMs int64) (int64, error) {
	near := s.base
	e, ok, err := s.times.Floor(segment.ByKey, timestampMs)
	if offset := s.base + e.Value; ok && offset > s.base && offset < s.end {
		err = segment.Source(s.log.openSegment).Walk(offset, offset+1, func(b batch.Batch) error {
			if b.MaxTimestamp() == e.Key {
				near = b.BaseOffset()
			}
			return nil
		})
	}
	return near, err
}

// find returns the first record of the segment at or after a time and at or
// after the offset start; none is before the offset near.
func (s *timeSearch) find(timestampMs, near, start int64) (TimestampOffset, bool, error) {
	buf := segment.PageBuffers.Get().(*[segment.PageSize]byte)
	defer segment.PageBuffers.Put(buf)
	walk := segment.Scanner{File: s.file, Dir: s.path, Base: s.base, End: s.size, Buffer: buf[:0]}
	if err := s.skip(&walk, near); err != nil {
		return TimestampOffset{}, false, err
	}
	for {
		b, err := walk.Next()
		if errors.Is(err, io.EOF) {
			return TimestampOffset{}, false, nil
		}
		if err != nil {
			return TimestampOffset{}, false, err
		}
		if b.MaxTimestamp() < timestampMs || b.LastOffset() < start {
			continue
		}
		whole, err := walk.Records(b)
		if err != nil {
			return TimestampOffset{}, false, err
		}
		found, ok, err := firstAt(whole, timestampMs, start)
		if err != nil {
			// Their CRC was not looked at.
			return found, false, &segment.Damage{Path: walk.Path(), Position: walk.Position - int64(len(whole)), Reason: err.Error()}
		}
		if ok {
			return found, true, nil
		}
	}
}

// errFound ends a walk over records early.
var errFound = errors.New("found")

// firstAt returns the first record of a batch at or after a time and an offset.
func firstAt(b batch.Batch, timestampMs, start int64) (TimestampOffset, bool, error) {
	var found TimestampOffset
	err := b.EachTime(func(offsetDelta int32, recordMs int64) error {
		offset := b.BaseOffset() + int64(offsetDelta)
		if recordMs < timestampMs || offset < start {
			return nil
		}
		found = TimestampOffset{offset, recordMs, protocol.LeaderEpoch(b.LeaderEpoch())}
		return errFound
	})
	if errors.Is(err, errFound) {
		return found, true, nil
	}
	return TimestampOffset{}, false, err
}
