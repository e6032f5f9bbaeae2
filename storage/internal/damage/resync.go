package damage

import (
	"io"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol/batch"
)

// searchBudget limits the bytes checked in vain to a multiple of the file's size, because
// record values can look like batches. Beyond it the rest of the file counts as damaged.
const searchBudget = 16

// resync moves to the first valid batch after the invalid one at a position, or to the end.
func (s *scanner) resync(invalid int64) error {
	// The length is usually intact, and is the only way to find a message of magic 0 or 1.
	if frame, err := s.walk.Bytes(invalid, batch.FrameSize); err == nil && batch.Batch(frame).Size() >= batch.MinStoredSize {
		if ok, err := s.moveTo(invalid + int64(batch.Batch(frame).Size())); ok || err != nil {
			return err
		}
	}
	for at := invalid + 1; s.budget > 0; at++ {
		header, err := s.walk.Bytes(at, batch.HeaderSize)
		if segment.IsDamage(err) {
			break // the file has ended
		}
		if err != nil {
			return err
		}
		if b := batch.Batch(header); b.Magic() == 2 && b.Size() >= batch.HeaderSize && int64(b.Size()) <= s.End-at && s.fits(b) {
			s.budget -= int64(b.Size())
			if ok, err := s.moveTo(at); ok || err != nil {
				return err
			}
		}
	}
	s.walk.Position = s.End
	return nil
}

// moveTo moves to a position, and reports whether a valid batch or the end is there.
func (s *scanner) moveTo(position int64) (bool, error) {
	s.walk.Position = position
	_, err := s.walk.Next()
	s.walk.Position = position
	if err == io.EOF || segment.IsDamage(err) {
		return position == s.End, nil
	}
	return err == nil, err
}
