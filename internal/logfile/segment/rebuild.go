package segment

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/protocol/batch"
)

// Reindex verifies the batches that r has beyond s.Size and adds them to the three indexes on
// the heap. state is that of the producers before these batches.
func (s *Segment) Reindex(r *Reader, state *producer.State, interval int32) error {
	return s.extend(r.File, r.Dir, r.Size, r.End, func(b batch.Batch) error {
		s.AddBatch(b, s.Size, interval)
		s.Aborted = state.Replay(s.Aborted, b, time.Time{})
		state.PruneEnded(b.NextOffset())
		return nil
	})
}

// TakeIndexes replaces the indexes with those that another segment has on the heap.
func (s *Segment) TakeIndexes(from *Segment) {
	s.Offsets.Close()
	s.Times.Close()
	s.ForgetAborted()
	s.Offsets, s.Times, s.Aborted = from.Offsets, from.Times, from.Aborted
	s.MaxTimestamp, s.OffsetOfMax, s.bytesSinceIndex = from.MaxTimestamp, from.OffsetOfMax, from.bytesSinceIndex
	s.Loaded, s.Claim = false, nil
}

// ForgetBatches empties the description of an unsealed segment, except for its transaction index.
func (s *Segment) ForgetBatches() {
	s.Offsets.Close()
	s.Times.Close()
	s.Offsets, s.Times = Index{EntrySize: OffsetEntrySize}, Index{EntrySize: TimeEntrySize}
	s.FirstTimestamp, s.Resumed, s.Loaded, s.Claim = NoTimestamp, 0, false, nil
	s.Rewind()
}

// ForgetAborted empties the transaction index before a rebuild. That outdates the last resume point.
func (s *Segment) ForgetAborted() {
	s.Aborted, s.HasTxnIndex = nil, false
	s.TxnIndexSize, s.TxnIndexEnd, s.Resumed = 0, 0, 0
}

// ErrWrongIndex marks an index that contradicts the batches.
var ErrWrongIndex = errors.New("index does not match the log")

// Claim is the last entry of a time index from before the start. It should name the largest
// timestamp of the segment, but a file that is cut or stale looks just as valid.
type Claim struct {
	Entry
	// End is the offset up to which the entry applies, or 0 if it is still to be read.
	End int64
	// Damage is what has prevented the confirmation.
	Damage error
}

// Confirm checks that the entry's batch has its timestamp and no later batch has a larger
// one. While timestamps increase, that reads one page.
func (c Claim) Confirm(r *Reader) error {
	matched := c.Key == NoTimestamp
	_, err := r.walk(r.Base+c.Value, func(b batch.Batch, _ error) error {
		switch {
		case b.BaseOffset() >= c.End:
			return io.EOF
		case b.LastOffset() < r.Base+c.Value:
			return nil
		}
		if matched = b.MaxTimestamp() == c.Key || (matched && b.MaxTimestamp() < c.Key); !matched {
			return io.EOF
		}
		return nil
	})
	if err = ignoreEOF(err); err == nil && !matched {
		return fmt.Errorf("time %w: %d is not the largest timestamp", ErrWrongIndex, c.Key)
	}
	return err
}
