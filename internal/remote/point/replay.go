package point

import (
	"context"
	"errors"
	"sort"

	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/protocol/batch"
)

// A restore shifts the producer IDs of the batches that it appends, but not of the segments that it
// borrows. A transaction that begins in a borrowed segment therefore has its marker under another ID,
// or has none. A fetch is not affected, because it reads one segment with that segment's index. A log
// that takes these batches would be, so Replay applies the index to them.

const (
	// ProducerIDShift is what a restore adds to the IDs of transactions. No cluster allocates that many.
	ProducerIDShift = 1 << 48
	// unmarkedBit is set in the ID of an aborted transaction whose marker is not in the backup, so that
	// no later commit of its producer applies to it. The restore aborts it at the end of the log.
	unmarkedBit = 1 << 62

	// These locate the attribute that batch.Batch.IsTransactional reads. That package cannot clear it.
	attributesLowByte = 22
	transactionalBit  = 0x10
)

// Replay is Batches for a log, which derives the outcome of each transaction from the batches alone.
// The result for a batch does not depend on where the replay begins.
func (b Backup) Replay(ctx context.Context, t *Topic, index int32, from int64, each func(batch.Batch) error) error {
	return b.replay(ctx, t, index, &splitter{next: from}, each)
}

func (b Backup) replay(ctx context.Context, t *Topic, index int32, s *splitter, each func(batch.Batch) error) error {
	markerIDs := make(map[int64]int64) // by the offset of the marker
	s.each = func(next batch.Batch) error {
		if !s.segment.Restored || !next.IsTransactional() || next.IsControl() {
			return each(next)
		}
		if err := next.CheckCRC(); err != nil {
			return err
		}
		switch txn, aborted := abortedIn(s.index, next); {
		case !aborted: // a segment is uploaded only after its transactions have ended
			next[attributesLowByte] &^= transactionalBit
			next.SetProducer(batch.Producer{ID: -1, Epoch: -1, BaseSequence: -1})
		case txn.LastOffset >= s.segment.End:
			id, known := markerIDs[txn.LastOffset]
			if !known {
				var err error
				if id, err = b.markerID(ctx, t, index, txn); err != nil {
					return err
				}
				markerIDs[txn.LastOffset] = id
			}
			next.SetProducer(batch.Producer{ID: id, Epoch: next.ProducerEpoch(), BaseSequence: next.BaseSequence()})
		}
		return each(next)
	}
	return b.readPartition(ctx, t, index, s)
}

// abortedIn returns the aborted transaction that a batch of a segment belongs to.
func abortedIn(index *remote.Index, b batch.Batch) (_ producer.AbortedTxn, found bool) {
	first := sort.Search(len(index.Aborted), func(i int) bool { return index.Aborted[i].LastOffset >= b.BaseOffset() })
	for _, txn := range index.Aborted[first:] {
		if txn.ProducerID == b.ProducerID() {
			return txn, txn.FirstOffset <= b.LastOffset()
		}
		if txn.StableOffset() > b.LastOffset() {
			break
		}
	}
	return producer.AbortedTxn{}, false
}

var errFound = errors.New("the batch was found")

// markerID returns the producer ID under which a partition aborts a transaction.
func (b Backup) markerID(ctx context.Context, t *Topic, index int32, txn producer.AbortedTxn) (int64, error) {
	id := txn.ProducerID | unmarkedBit
	err := b.Batches(ctx, t, index, txn.LastOffset, func(next batch.Batch) error {
		if next.BaseOffset() == txn.LastOffset && (next.ProducerID()-txn.ProducerID)%ProducerIDShift == 0 && isAbortMarker(next) {
			id = next.ProducerID()
		}
		return errFound
	})
	if errors.Is(err, errFound) || remote.IsLost(err) { // the replay meets a loss when it gets there
		err = nil
	}
	return id, err
}

func isAbortMarker(b batch.Batch) bool {
	marker, ok := producer.ParseMarker(b)
	return b.IsControl() && ok && marker.Abort
}
