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
	err := l.visitMaxTimestamps(0, func(i int) (bool, error) {
		if s := l.segments[i]; s.MaxTimestamp > largest {
			largest, where = s.MaxTimestamp, s.OffsetOfMax
		}
		return false, nil
	})
	if err != nil || largest == segment.NoTimestamp {
		return TimestampOffset{}, false, err
	}
	return l.search(largest, 0, func(*timeSearch) (int64, error) { return where, nil })
}

// timeSearch looks for a timestamp in one segment, without the log's lock.
type timeSearch struct {
	*segment.Reader
	times segment.View
}

func (s *timeSearch) release() {
	s.Release()
	s.times.Release()
}

// search returns the first record at or after a time and at or after the offset
// start. near returns an offset in a segment before which no record matches.
func (l *Log) search(timestampMs, start int64, near func(*timeSearch) (int64, error)) (TimestampOffset, bool, error) {
	for from := start; ; {
		s, err := l.openTimes(from, timestampMs)
		if err != nil || s == nil {
			return TimestampOffset{}, false, err
		}
		var found segment.TimedRecord
		ok := false
		offset, err := near(s)
		if err == nil {
			found, ok, err = s.FindTime(timestampMs, max(offset, from, s.Base), start)
		}
		s.release()
		if ok || err != nil {
			return TimestampOffset(found), ok, l.walkFailed(err)
		}
		from = s.End
	}
}

// visitMaxTimestamps calls the visitor, under mu, with the index of each segment from an offset on,
// until it is done. It first confirms the segment's largest timestamp, and otherwise opens no file.
func (l *Log) visitMaxTimestamps(from int64, visitLocked func(i int) (done bool, _ error)) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for {
		if err := l.usableLocked(); err != nil {
			return err
		}
		i := max(l.segmentIndexLocked(from), 0)
		var done bool
		var err error
		switch seg := l.segments[i]; {
		case unconfirmed(seg):
			l.mu.Unlock()
			err = l.confirmMaxTimestamp(seg)
			l.mu.Lock()
		case from >= l.leo:
			return nil
		case seg.Claim != nil:
			return seg.Claim.Damage
		default:
			from = l.endLocked(i)
			done, err = visitLocked(i)
		}
		if done || err != nil {
			return err
		}
	}
}

// openTimes opens the first segment from an offset on that reaches a time. It returns nil if there
// is none.
func (l *Log) openTimes(from, timestampMs int64) (s *timeSearch, err error) {
	err = l.visitMaxTimestamps(from, func(i int) (_ bool, err error) {
		if l.segments[i].MaxTimestamp >= timestampMs {
			s, err = l.timeSearchLocked(i)
		}
		return s != nil, err
	})
	return s, err
}

func (l *Log) timeSearchLocked(i int) (*timeSearch, error) {
	seg := l.segments[i]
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
	return &timeSearch{r, times}, nil
}
