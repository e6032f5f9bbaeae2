package txn

import (
	"slices"
	"time"

	"github.com/klamm/klamm/broker/internal/txn/txnstate"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/base/saturate"
	"github.com/klamm/klamm/protocol"
)

// suspect is a transaction that has stayed open in a partition that this broker leads.
type suspect struct {
	replica.OpenTransaction
	partition protocol.TopicPartition

	// nextCheck is when the coordinators are asked, and deadline when they should have ended it.
	nextCheck, deadline time.Time
	// coverStartMs is the start of the coordinator's open transaction at the first check after
	// the last record, or 0. No later transaction can include these records.
	coverStartMs int64
	// unknown is set if no coordinator knew the producer at the previous check.
	unknown bool
	// outcomeLost is set if an unclean election can have taken the transaction's marker or decision,
	// and the producer's coordinator has responded, or all have.
	outcomeLost bool
	// hanging says why it cannot be resolved, once that is established.
	hanging string
	// reportedAt is the time of the last warning, or zero if there is no reason for one.
	reportedAt time.Time
}

// judge takes in the coordinator's state of the producer, or nil if no coordinator has one.
// It returns the marker that ends the transaction if the outcome is certain, or permanently lost.
//
// A coordinator completes a transaction only after each of its partitions has committed a
// marker. Records that outlast it were therefore written outside of it, and no decision can
// commit them, unless the log has lost that marker. Only a change of leader can lose one.
func (s *suspect) judge(state *txnstate.Description, now time.Time) (Marker, bool) {
	marker := abortMarker(s.partition, s.OpenTransaction)
	if state == nil && s.outcomeLost {
		return marker, true
	}
	if state == nil {
		// A coordinator that has just been elected omits its IDs without an error.
		if s.unknown {
			s.hanging = "no coordinator knows its producer"
		}
		s.unknown = true
		return Marker{}, false
	}
	s.unknown, s.hanging = false, ""
	if state.State.Open() && (s.coverStartMs == 0 || s.coverStartMs == state.StartMs) {
		// The list of partitions only saves questions, because ACLs may have filtered it.
		s.coverStartMs = state.StartMs
		s.deadline = time.UnixMilli(state.StartMs).Add(saturate.Millis(state.TimeoutMs))
		if slices.Contains(state.Partitions, s.partition) && s.deadline.After(now) {
			s.nextCheck = s.deadline
		}
		return Marker{}, false
	}
	complete := state.State == txnstate.CompleteCommit || state.State == txnstate.CompleteAbort
	switch {
	case !s.Inherited:
	case state.State == txnstate.Empty && state.Producer == marker.Producer:
		// The epoch has had no transaction, and so no marker.
	case complete && state.OwnEpoch && int(state.Producer.Epoch) == int(s.ProducerEpoch)+1:
		marker.Producer, marker.Commit = state.Producer, state.State == txnstate.CompleteCommit
	case s.outcomeLost:
		// Nobody can commit it any more, and its application cannot continue while it is open.
	default:
		s.hanging = "it began under another leader, and the coordinator's state does not show whether it was committed"
		return Marker{}, false
	}
	return marker, true
}
