package point

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/klamm/klamm/internal/logfile/txnmarker"
	"github.com/klamm/klamm/protocol/batch"
)

// gapsSeparator follows the name of the point in the origin of a topic that is restored with gaps.
// A release that cannot salvage fails to parse it, and so loads nothing.
const gapsSeparator = "+gaps"

// OriginName returns the value of metadata.Origin.Point, for a topic in which the operator has
// accepted a number of missing offsets. If there are any, its leaders use Salvage.
func (id ID) OriginName(missing int64) string {
	if missing > 0 {
		return id.String() + gapsSeparator + strconv.FormatInt(missing, 10)
	}
	return id.String()
}

// ParseOrigin reads what ID.OriginName returns.
func ParseOrigin(name string) (_ ID, missing int64, _ error) {
	name, count, hasGaps := strings.Cut(name, gapsSeparator)
	id, err := ParseID(name)
	if err == nil && hasGaps {
		missing, err = strconv.ParseInt(count, 10, 64)
	}
	return id, missing, err
}

// Gap is a range of offsets whose objects are missing or damaged.
type Gap struct {
	// Topic is the name in the backup.
	Topic       string `json:"topic"`
	Partition   int32  `json:"partition"`
	FirstOffset int64  `json:"firstOffset"`
	LastOffset  int64  `json:"lastOffset"`
	// Reason describes the first of the objects.
	Reason string `json:"reason"`
	// Hidden are the transactions that the gap has aborted, although they may have been committed.
	Hidden []HiddenTransaction `json:"hidden,omitempty"`
}

// HiddenTransaction spans the records of one producer that read_committed consumers do not get.
type HiddenTransaction struct {
	ProducerID  int64 `json:"producerId"`
	FirstOffset int64 `json:"firstOffset"`
	LastOffset  int64 `json:"lastOffset"`
}

// Salvage is Replay from the start of a partition, but continues after missing and damaged objects.
// It fills each gap with empty batches, and returns the gaps.
//
// A gap may have had the marker of any open transaction, and the producer's next commit must not apply
// to its records. So these transactions get markers at the last offsets of the gap. They commit only
// if the index of a tiered segment says so. If the gap is too small for all markers, the remaining
// producers' next markers become aborts.
func (b Backup) Salvage(ctx context.Context, t *Topic, index int32, each func(batch.Batch) error) ([]Gap, error) {
	v := &salvager{each: each, open: make(map[int64]*openTransaction), timestampMs: -1}
	s := &splitter{lost: func(base, end int64, cause error) {
		if v.pending == nil {
			v.pending = &Gap{Topic: t.Name, Partition: index, FirstOffset: base, Reason: cause.Error()}
		}
		v.pending.LastOffset = end - 1
	}}
	err := b.replay(ctx, t, index, s, func(next batch.Batch) error {
		if err := v.fill(next.BaseOffset()); err != nil {
			return err
		}
		return v.pass(next, s)
	})
	if err == nil {
		err = v.finish(t.Partitions[index].End)
	}
	return v.gaps, err
}

// salvager follows the open transactions of a partition.
type salvager struct {
	each func(batch.Batch) error
	open map[int64]*openTransaction
	gaps []Gap
	// pending is a gap whose end is not known yet.
	pending *Gap
	// timestampMs is that of the last batch. The batches of a gap take it, so that they change neither
	// retention nor the search by time.
	timestampMs int64
}

type openTransaction struct {
	HiddenTransaction
	epoch int16
	// indexed is set if an index has the outcome, which committed is then.
	indexed, committed bool
	// cut is set if the transaction was open at a gap that had no room for its marker. gap is its index.
	cut bool
	gap int
}

// pass notes the transaction of an intact batch, and passes the batch on.
func (v *salvager) pass(b batch.Batch, from *splitter) error {
	v.timestampMs = b.MaxTimestamp()
	switch txn := v.open[b.ProducerID()]; {
	case !b.IsTransactional():
	case b.IsControl() && txn != nil && txn.cut:
		return v.end(txn, b.BaseOffset())
	case b.IsControl():
		delete(v.open, b.ProducerID())
	case txn != nil:
		txn.LastOffset, txn.epoch = b.LastOffset(), b.ProducerEpoch()
	default:
		txn = &openTransaction{HiddenTransaction: HiddenTransaction{b.ProducerID(), b.BaseOffset(), b.LastOffset()}, epoch: b.ProducerEpoch()}
		// Replay leaves only the aborted batches of a restored segment transactional.
		if txn.indexed = from.index != nil; txn.indexed && !from.segment.Restored {
			_, aborted := abortedIn(from.index, b)
			txn.committed = !aborted
		}
		v.open[b.ProducerID()] = txn
	}
	return v.each(b)
}

func (v *salvager) oldestFirst() []*openTransaction {
	return slices.SortedFunc(maps.Values(v.open), func(a, b *openTransaction) int { return cmp.Compare(a.FirstOffset, b.FirstOffset) })
}

// fill passes on the batches of the pending gap, which ends below an offset.
func (v *salvager) fill(limit int64) error {
	gap := v.pending
	if v.pending = nil; gap == nil || gap.FirstOffset >= limit {
		return nil
	}
	gap.LastOffset = min(gap.LastOffset, limit-1)
	v.gaps = append(v.gaps, *gap)
	open := v.oldestFirst()
	markersFrom := max(gap.LastOffset+1-int64(len(open)), gap.FirstOffset)
	for base := gap.FirstOffset; base < markersFrom; base += math.MaxInt32 {
		builder := batch.NewBuilder(batch.Options{BaseOffset: base})
		builder.AppendAt(batch.Record{OffsetDelta: int32(min(markersFrom-base, math.MaxInt32) - 1), Timestamp: v.timestampMs})
		b, err := builder.Build()
		if err == nil {
			err = v.each(b.AppendEmpty(nil))
		}
		if err != nil {
			return err
		}
	}
	for i, txn := range open {
		txn.gap = len(v.gaps) - 1
		if offset := markersFrom + int64(i); offset > gap.LastOffset {
			txn.cut, txn.indexed, txn.committed = true, false, false
		} else if err := v.end(txn, offset); err != nil {
			return err
		}
	}
	return nil
}

// finish fills a gap at the end, and aborts the transactions that still wait for that.
func (v *salvager) finish(end int64) error {
	err := v.fill(end)
	for _, txn := range v.oldestFirst() {
		if err == nil && txn.cut {
			err = v.end(txn, end)
			end++
		}
	}
	return err
}

// end passes on a marker for a transaction that a gap has interrupted.
func (v *salvager) end(txn *openTransaction, offset int64) error {
	delete(v.open, txn.ProducerID)
	if !txn.indexed {
		v.gaps[txn.gap].Hidden = append(v.gaps[txn.gap].Hidden, txn.HiddenTransaction)
	}
	marker, err := txnmarker.Marker{ProducerID: txn.ProducerID, ProducerEpoch: txn.epoch, Commit: txn.committed}.Batch(time.UnixMilli(v.timestampMs), false)
	if err != nil {
		return err
	}
	batch.Batch(marker).SetBaseOffset(offset)
	return v.each(marker)
}
