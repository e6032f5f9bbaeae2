package txn

import (
	"context"
	"time"

	"github.com/klamm/klamm/broker/internal/txn/txnstate"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/protocol"
)

// A marker ends whatever its producer has open in the partition. If an unclean election has taken the
// marker of an aborted transaction, the producer's next commit would therefore commit those records too.
// So a leader aborts an open transaction that may be an earlier one than that of a batch or a commit
// marker. If it was the same one after all, its coordinator refuses the commit (package txnstate).

// mayBeEarlier reports whether an open transaction may have ended before one of the given epoch began.
// ownEpoch is set if each transaction of the producer has an epoch of its own.
func mayBeEarlier(open replica.OpenTransaction, epoch int16, ownEpoch bool) bool {
	return open.ProducerEpoch < epoch || (open.ProducerEpoch == epoch && open.Interrupted && !ownEpoch)
}

// abortMarker returns the marker that aborts exactly one open transaction.
func abortMarker(tp protocol.TopicPartition, open replica.OpenTransaction) Marker {
	return Marker{
		Producer:         txnstate.Producer{ID: open.ProducerID, Epoch: open.ProducerEpoch},
		CoordinatorEpoch: max(open.CoordinatorEpoch, 0),
		Partitions:       []protocol.TopicPartition{tp},
		ends:             new(open.OpenTransaction),
	}
}

// earlierTransaction returns the transaction that must end before a writer may append to a partition.
func earlierTransaction(w Writer, p *replica.Partition) (replica.OpenTransaction, bool) {
	open, isOpen := p.OpenTransaction(w.Producer.ID)
	return open, isOpen && mayBeEarlier(open, w.Producer.Epoch, w.EpochBump)
}

// abortEarlier aborts the earlier transactions that are still open, although the coordinator has
// confirmed the writer's and so has sent all markers before it. Those writes must be retried.
func (s *Service) abortEarlier(ctx context.Context, w Writer, confirmed []*Write) {
	var markers []Marker
	for _, write := range confirmed {
		if open, ok := earlierTransaction(w, write.Partition); ok && write.Err == nil {
			markers = append(markers, abortMarker(write.Partition.TopicPartition(), open))
			write.Err = protocol.ErrCoordinatorLoadInProgress // which all producers retry
		}
	}
	if len(markers) == 0 {
		return
	}
	for i, codes := range s.WriteMarkers(markers)(ctx) {
		if codes[0] == protocol.None {
			s.logEnded(markers[i], true)
		}
	}
}

// guardCommit turns a coordinator's commit marker into an abort marker if it may end an earlier transaction.
func (s *Service) guardCommit(m Marker, tp protocol.TopicPartition) Marker {
	p, ok := s.replica(tp)
	if !ok || !m.Commit || m.ends != nil {
		return m
	}
	open, isOpen := p.OpenTransaction(m.Producer.ID)
	epoch := m.Producer.Epoch
	// Before KIP-1228, a request does not say that its marker has the epoch after the transaction's.
	if m.EpochBump || !open.Interrupted {
		epoch--
	}
	if isOpen && mayBeEarlier(open, epoch, m.EpochBump) {
		m.Commit, m.Partitions, m.ends = false, []protocol.TopicPartition{tp}, new(open.OpenTransaction)
	}
	return m
}

// lostDecisionAge is how long an acknowledged unclean election of a coordinator explains a transaction
// that nobody knows. A partition that was offline gets that time to return.
const lostDecisionAge = 24 * time.Hour

// mayHaveLostDecisions reports whether a partition of __transaction_state has had an unclean election lately.
func (s *Service) mayHaveLostDecisions(now time.Time) bool {
	topic, ok := s.image.Load().Topic(protocol.TransactionStateTopic)
	if !ok {
		return false
	}
	for p := range topic.Partitions() {
		e := p.UncleanElections.Last()
		if e.LeaderEpoch > 0 && (!e.Acknowledged || now.Sub(time.UnixMilli(e.TimeMs)) < lostDecisionAge) {
			return true
		}
	}
	return false
}
