package producer

import (
	"maps"
	"time"

	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol/batch"
)

// Deferral records the batches of an unknown producer that a leader has refused because an
// earlier batch may still come.
type Deferral struct {
	epoch    int16
	sequence int32 // the base sequence of the last refused batch
	refused  int
	seenMs   int64
}

// DeferFirstBatch reports whether the batch of an unknown producer must be refused with a
// retriable error, and records that.
//
// A first batch with a sequence other than 0 has two possible causes. It may have overtaken a
// batch that was refused a moment before the partition was ready. Accepting it would make that
// batch out of order. Or the earlier batches went to a deleted topic of the same name, and will
// never come. The producer's retry tells the two apart, because it begins with the oldest batch
// that is not acknowledged. So batches are refused until the sequence goes back or repeats, or
// until more have come than can be in flight together.
func (s *State) DeferFirstBatch(b batch.Batch, now time.Time) bool {
	id, sequence := b.ProducerID(), b.BaseSequence()
	d, deferred := s.Deferrals[id]
	if !deferred || d.epoch != b.ProducerEpoch() {
		d = Deferral{epoch: b.ProducerEpoch()}
	}
	const half = 1 << 30 // of the sequences, which wrap
	retried := d.refused > 0 && (d.sequence-sequence)&(2*half-1) < half
	if sequence == 0 || retried || d.refused == wire.MaxBatchesInFlight {
		delete(s.Deferrals, id)
		return false
	}
	if s.Deferrals == nil {
		s.Deferrals = make(map[int64]Deferral)
	}
	d.sequence, d.refused, d.seenMs = sequence, d.refused+1, now.UnixMilli()
	s.Deferrals[id] = d
	return true
}

// ExpireDeferrals removes the deferrals whose producers have sent nothing since then.
func (s *State) ExpireDeferrals(since time.Time) {
	maps.DeleteFunc(s.Deferrals, func(_ int64, d Deferral) bool { return d.seenMs < since.UnixMilli() })
	if len(s.Deferrals) == 0 {
		s.Deferrals = nil
	}
}
