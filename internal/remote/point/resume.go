package point

import (
	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage"
)

// Loaded is what an interrupted salvage has left in a log, with the producer IDs that it has passed on.
type Loaded struct {
	// End is the log end offset, or 0 if the log is empty.
	End int64
	// Open are the transactions that are open at End.
	Open []storage.OpenTransaction
	// Read returns at least one batch, beginning with the first that ends above an offset below End.
	Read func(from int64) ([]byte, error)
}

// passLoaded passes on what the log has of a lost object. That can be the object's batches, or those
// that have filled its gap.
func (v *salvager) passLoaded(lost Gap, from *splitter) error {
	var data []byte
	for next := lost.FirstOffset; next < min(lost.LastOffset+1, v.loaded.End); {
		var err error
		if len(data) == 0 {
			if data, err = v.loaded.Read(next); err != nil {
				return err
			}
		}
		var b batch.Batch
		if b, data, err = batch.NextStored(data); err != nil || b.BaseOffset() > lost.LastOffset {
			return err
		}
		gap := lost
		gap.FirstOffset, gap.LastOffset = max(next, b.BaseOffset()), min(lost.LastOffset, b.LastOffset())
		next = b.NextOffset()
		switch marker, isMarker := producer.ParseMarker(b); {
		case b.RecordCount() == 0 && !b.HasProducerID():
			v.list(gap)
		case b.IsControl() && isMarker && marker.CoordinatorEpoch == gapCoordinatorEpoch:
			v.list(gap)
			if txn := v.open[b.ProducerID()]; txn != nil {
				txn.indexed = txn.indexed || !marker.Abort // only an index makes a gap commit
				v.forget(txn)
			}
		default:
			if err := v.pass(b, from); err != nil {
				return err
			}
		}
	}
	return nil
}

// adoptOpen gives the transactions that are open at the end of the log the IDs that they have there.
// Replay gives an aborted transaction of a restored segment another ID once its marker is lost.
func (v *salvager) adoptOpen() {
	for _, logged := range v.loaded.Open {
		if v.open[logged.ProducerID] != nil {
			continue
		}
		for id, txn := range v.open {
			if txn.FirstOffset == logged.FirstOffset {
				delete(v.open, id)
				txn.ProducerID, v.open[logged.ProducerID] = logged.ProducerID, txn
				break
			}
		}
	}
	v.loaded.Open = nil
}
