package storage

import (
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol"
)

// TimestampOffset is a record found by time.
type TimestampOffset struct {
	Offset      int64
	TimestampMs int64
	Epoch       protocol.LeaderEpoch // in which it was appended; −1 unknown
}

// OffsetForTimestamp returns the record with the lowest offset whose timestamp is at or after
// timestampMs, or false if there is none. Timestamps need not increase with the offsets.
func (l *Log) OffsetForTimestamp(timestampMs int64) (TimestampOffset, bool, error) {
	return l.search(timestampMs, l.LocalLogStartOffset(), func(s *timeSearch) (int64, error) { return s.NearTime(s.times, timestampMs) })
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
			largest, where = s.max.Key, s.Base+s.max.Value
		}
		from = s.End
		s.release()
	}
	if largest == segment.NoTimestamp {
		return TimestampOffset{}, false, nil
	}
	return l.search(largest, 0, func(*timeSearch) (int64, error) { return where, nil })
}

// timeSearch looks for a timestamp in one segment, without the log's lock.
type timeSearch struct {
	*segment.Reader
	times segment.View
	max   segment.Entry // largest timestamp, and the offset relative to the base where it is
}

func (s *timeSearch) release() {
	s.Release()
	s.times.Release()
}

// search returns the first record at or after a time and at or after the offset
// start. near returns an offset in a segment before which no record matches.
func (l *Log) search(timestampMs, start int64, near func(*timeSearch) (int64, error)) (TimestampOffset, bool, error) {
	for from := start; ; {
		s, err := l.openTimes(from)
		if err != nil || s == nil {
			return TimestampOffset{}, false, err
		}
		var found segment.TimedRecord
		ok := false
		if s.max.Key >= timestampMs {
			var offset int64
			if offset, err = near(s); err == nil {
				found, ok, err = s.FindTime(timestampMs, max(offset, from), start)
			}
		}
		s.release()
		if ok || err != nil {
			return TimestampOffset(found), ok, l.walkFailed(err)
		}
		from = s.End
	}
}

// openTimes opens the segment that holds an offset. It returns nil at the end of the log.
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
	seg := l.segments[i]
	if seg.Claim != nil {
		return nil, seg.Claim.Damage
	}
	if err := l.readyLocked(seg); err != nil {
		return nil, err
	}
	r, err := l.walkerLocked(i)
	if err != nil {
		return nil, err
	}
	times, err := l.viewLocked(seg, &seg.Times, segment.TimeIndexSuffix)
	if err != nil {
		r.Release()
		return nil, err
	}
	return &timeSearch{r, times, segment.Entry{Key: seg.MaxTimestamp, Value: seg.OffsetOfMax - seg.Base}}, nil
}
