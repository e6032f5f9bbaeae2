package txnstate

import (
	"slices"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// An unclean election can take the coordinator's log and each partition's back to different moments.
//
// If the coordinator's log went back, partitions may have seen epochs and transactions that it has
// forgotten. So it retires the producer IDs from before the election: it aborts their open transactions,
// refuses their requests as it does those of an expired ID, and the next Init gets a new producer ID.
//
// If a partition's log went back, an open transaction may have lost records there, and must not commit.

// lossEpoch returns the leader epoch of the last unclean election of the machine's partition, or 0.
func (m *Machine) lossEpoch() protocol.LeaderEpoch {
	own := protocol.TopicPartition{Topic: protocol.TransactionStateTopic, Partition: m.cfg.Partition}
	return m.cfg.Image().UncleanElections(own).Last().LeaderEpoch
}

func (x *transaction) retire() {
	x.retired = true
	if x.state == PrepareCommit && !x.ownEpoch {
		// Its markers could commit a later transaction of the same epoch. The leaders abort what stays open.
		x.partitions = nil
	}
}

// replaceProducer handles the Init of a retired ID.
func (t *turn) replaceProducer(e Init) error {
	// The client's producer may be one that the log has lost, but an earlier epoch was fenced for certain.
	known := t.x.producer
	if e.Expected.ID == known.ID && int(e.Expected.Epoch)+1 < int(known.Epoch) {
		return protocol.ErrProducerFenced
	}
	if t.x.state == Ongoing {
		return protocol.ErrConcurrentTransactions // its timer aborts it at once
	}
	return t.create(e)
}

// checkCommit refuses the commit of the ongoing transaction if one of its partitions has had an unclean
// election since it began. While one may be about to have one, the producer must retry.
func (t *turn) checkCommit() error {
	img := t.cfg.Image()
	i := slices.IndexFunc(t.x.partitions, func(tp protocol.TopicPartition) bool {
		switch e := img.UncleanElections(tp).Last(); {
		case e.LeaderEpoch == 0:
			return false
		case t.x.beganAt > 0:
			return t.x.beganAt <= e.MetadataOffset
		default:
			return t.x.startMs <= e.TimeMs // only a transaction that was loaded depends on two clocks
		}
	})
	if i < 0 && slices.ContainsFunc(t.x.partitions, func(tp protocol.TopicPartition) bool { return awaitsRecovery(img, tp) }) {
		return protocol.ErrConcurrentTransactions
	}
	if i < 0 {
		return nil
	}
	t.log.Warn().Str("transactional_id", t.id).Str("detail", "the election was of "+t.x.partitions[i].String()).
		Msg("refused a commit, because an unclean election may have lost records of the transaction; the producer must abort it")
	return protocol.ErrTransactionAbortable
}

// awaitsRecovery reports whether a partition has no leader, and no eligible replica has shut down cleanly.
func awaitsRecovery(img *metadata.Image, tp protocol.TopicPartition) bool {
	p, ok := img.Partition(tp)
	return ok && p.Leader == protocol.NoNode && !slices.ContainsFunc(slices.Concat(p.ISR, p.ELR), func(id protocol.NodeID) bool {
		b, ok := img.Broker(id)
		return ok && b.InControlledShutdown
	})
}
