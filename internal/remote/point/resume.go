package point

import (
	"fmt"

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

// loadedFrom returns the log's first batch that ends above an offset below its end. The offsets of
// successive calls must not fall.
func (v *salvager) loadedFrom(offset int64) (_ batch.Batch, err error) {
	for {
		if len(v.readAhead) == 0 {
			if v.readAhead, err = v.loaded.Read(offset); err != nil {
				return nil, err
			}
		}
		b, rest, err := batch.NextStored(v.readAhead)
		if err != nil || b.NextOffset() > offset {
			return b, err
		}
		v.readAhead = rest
	}
}

// checkLoaded fails if the log has a gap in place of an intact batch. Nothing can be inserted there,
// and the backup no longer tells that the gap exists.
func (v *salvager) checkLoaded(b batch.Batch) error {
	if b.BaseOffset() >= v.loaded.End || b.RecordCount() == 0 || isGapMarker(b) {
		return nil
	}
	logged, err := v.loadedFrom(min(b.LastOffset(), v.loaded.End-1))
	if err == nil && (isGapFiller(logged) || isGapMarker(logged)) {
		return fmt.Errorf("the backup has records again at offset %d that were missing when the load reached them; delete the topic, and restore it again", b.BaseOffset())
	}
	return err
}

func isGapFiller(b batch.Batch) bool { return b.RecordCount() == 0 && !b.HasProducerID() }

func isGapMarker(b batch.Batch) bool {
	if !b.IsControl() {
		return false
	}
	marker, ok := producer.ParseMarker(b)
	return ok && marker.CoordinatorEpoch == gapCoordinatorEpoch
}

// passLoaded passes on what the log has of a lost object. That can be the object's batches, or those
// that have filled its gap.
func (v *salvager) passLoaded(lost Gap, from *splitter) error {
	for next := lost.FirstOffset; next < min(lost.LastOffset+1, v.loaded.End); {
		b, err := v.loadedFrom(next)
		if err != nil || b.BaseOffset() > lost.LastOffset {
			return err
		}
		gap := lost
		gap.FirstOffset, gap.LastOffset = max(next, b.BaseOffset()), min(lost.LastOffset, b.LastOffset())
		next = b.NextOffset()
		switch {
		case isGapFiller(b):
			v.list(gap)
		case isGapMarker(b):
			v.list(gap)
			if txn := v.open[b.ProducerID()]; txn != nil {
				marker, _ := producer.ParseMarker(b)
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
