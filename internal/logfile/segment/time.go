package segment

import (
	"errors"
	"io"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// TimedRecord is a record that was found by its timestamp.
type TimedRecord struct {
	Offset      int64
	TimestampMs int64
	Epoch       protocol.LeaderEpoch
}

// NearTime returns an offset before which the segment has no record at or after a time. It uses
// an entry of the time index only if that matches its batch.
func (r *Reader) NearTime(times View, timestampMs int64) (int64, error) {
	near := r.Base
	e, ok, err := times.Floor(ByKey, timestampMs)
	if offset := r.Base + e.Value; ok && offset > r.Base && offset < r.End {
		_, err = r.walk(offset, func(b batch.Batch, _ error) error {
			if b.LastOffset() < offset {
				return nil
			}
			if b.BaseOffset() <= offset && b.MaxTimestamp() == e.Key {
				near = b.BaseOffset()
			}
			return io.EOF
		})
	}
	return near, ignoreEOF(err)
}

// FindTime returns the first record at or after both a time and the offset start. The caller
// knows that it is not before the offset near.
func (r *Reader) FindTime(timestampMs, near, start int64) (found TimedRecord, ok bool, _ error) {
	page := PageBuffers.Get().(*[PageSize]byte)
	defer PageBuffers.Put(page)
	s := r.scanner(0, page[:0])
	if err := r.jumpTo(&s, near); err != nil {
		return found, false, err
	}
	for s.Position < s.End {
		b, err := s.Next()
		if err != nil {
			return found, false, err
		}
		if b.MaxTimestamp() < timestampMs || b.LastOffset() < start {
			continue
		}
		if b, err = s.Records(b); err != nil {
			return found, false, err
		}
		err = b.EachTime(func(offsetDelta int32, recordMs int64) error {
			offset := b.BaseOffset() + int64(offsetDelta)
			if recordMs < timestampMs || offset < start {
				return nil
			}
			found = TimedRecord{offset, recordMs, protocol.LeaderEpoch(b.LeaderEpoch())}
			return errFound
		})
		if errors.Is(err, errFound) {
			return found, true, nil
		}
		if err != nil { // the CRC was not checked, so the records can be invalid
			return found, false, &Damage{Path: s.Path(), Position: s.Position - int64(len(b)), Reason: err.Error()}
		}
	}
	return found, false, nil
}

// errFound ends an iteration over records early.
var errFound = errors.New("found")
