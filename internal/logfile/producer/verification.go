package producer

import (
	"maps"
	"time"

	"github.com/klamm/klamm/protocol/batch"
)

// Verification is a leader's pending question whether a producer's transaction includes its
// partition (KIP-890). It is removed when the producer's state changes in a way that could
// outdate the response, so the pointer identifies one question.
type Verification struct {
	ProducerID int64
	// LowestSequence is the lowest base sequence that was offered. A later batch must not
	// overtake it while it is retried.
	LowestSequence int32

	epoch     int16
	epochBump bool  // the producer has one epoch per transaction
	seenMs    int64 // of the last offer
}

// Ongoing reports whether the producer has an open transaction in the given epoch.
func (p *Entry) Ongoing(epoch int16) bool { return p.TxnFirstOffset != NoTxn && p.Epoch == epoch }

// BeginVerification returns the producer's pending verification, which it creates if necessary.
func (s *State) BeginVerification(p batch.Producer, epochBump bool, now time.Time) *Verification {
	v := s.Verifications[p.ID]
	if v == nil || v.epoch != p.Epoch || v.epochBump != epochBump {
		v = &Verification{ProducerID: p.ID, LowestSequence: p.BaseSequence, epoch: p.Epoch, epochBump: epochBump}
		if s.Verifications == nil {
			s.Verifications = make(map[int64]*Verification)
		}
		s.Verifications[p.ID] = v
	}
	if epochBump {
		v.LowestSequence = 0 // every epoch starts there
	}
	v.LowestSequence, v.seenMs = min(v.LowestSequence, p.BaseSequence), now.UnixMilli()
	return v
}

// outdateVerification is called with a producer's state after each of its batches. With one
// epoch per transaction, the marker of the previous transaction usually arrives during the
// verification for the next one, and does not affect it.
func (s *State) outdateVerification(p *Entry) {
	v := s.Verifications[p.ID]
	if v != nil && (!v.epochBump || p.Epoch > v.epoch || p.Ongoing(v.epoch)) {
		delete(s.Verifications, p.ID)
	}
}

// ExpireVerifications removes the verifications whose producers have not retried since then.
func (s *State) ExpireVerifications(since time.Time) {
	maps.DeleteFunc(s.Verifications, func(_ int64, v *Verification) bool { return v.seenMs < since.UnixMilli() })
	if len(s.Verifications) == 0 {
		s.Verifications = nil
	}
}
