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
	"github.com/klamm/klamm/internal/wire/remotereport"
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
type Gap = remotereport.Gap

// Salvage is Replay from the start of a partition, but continues after missing and damaged objects.
// It fills each gap with empty batches, and returns the gaps.
//
// A gap may have had the marker of any open transaction, and the producer's next commit must not apply
// to its records. So these transactions get markers at the last offsets of the gap. They commit only
// if the index of a tiered segment says so. If the gap is too small for all markers, the remaining
// producers' next markers become aborts.
func (b Backup) Salvage(ctx context.Context, t *Topic, index int32, each func(batch.Batch) error) ([]Gap, error) {
	return b.ResumeSalvage(ctx, t, index, Loaded{}, each)
}

// ResumeSalvage is Salvage for a log that has the first batches already, and takes only those after
// them. The log stands in for the objects that were lost since, so the gaps are those of the log.
// It fails if an object has come back whose gap the log has.
func (b Backup) ResumeSalvage(ctx context.Context, t *Topic, index int32, loaded Loaded, each func(batch.Batch) error) ([]Gap, error) {
	v := &salvager{loaded: loaded, each: each, open: make(map[int64]*openTransaction), timestampMs: -1}
	s := new(splitter)
	s.lost = func(base, end int64, cause error) error {
		return v.lose(Gap{Topic: t.Name, Partition: index, FirstOffset: base, LastOffset: end - 1, Reason: cause.Error()}, s)
	}
	err := b.replay(ctx, t, index, s, func(next batch.Batch) error {
		if err := v.checkLoaded(next); err != nil {
			return err
		}
		if next.NextOffset() > loaded.End {
			v.adoptOpen()
		}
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
	loaded Loaded
	each   func(batch.Batch) error
	open   map[int64]*openTransaction
	gaps   []Gap
	// readAhead has the batches that loaded.Read has returned, from the last one used on.
	readAhead []byte
	// pending is a gap whose end is not known yet.
	pending *Gap
	// afterGap is set from the end of a gap until the transactions that are still open have been cut.
	afterGap bool
	// timestampMs is that of the last batch. The batches of a gap take it, so that they change neither
	// retention nor the search by time.
	timestampMs int64
}

type openTransaction struct {
	remotereport.HiddenTransaction
	epoch int16
	// indexed is set if an index has the outcome, which committed is then.
	indexed, committed bool
	// cut is set if the transaction was open at a gap that had no room for its marker. gap is its index.
	cut bool
	gap int
}

// gapCoordinatorEpoch tells the markers in a gap from those that a coordinator has written. No
// coordinator writes to the producer IDs of a restore, so it fences none.
const gapCoordinatorEpoch = math.MaxInt32

// lose takes the offsets of an object that is missing or damaged.
func (v *salvager) lose(lost Gap, from *splitter) error {
	if err := v.passLoaded(lost, from); err != nil || lost.LastOffset < v.loaded.End {
		return err
	}
	v.adoptOpen()
	if v.pending == nil {
		lost.FirstOffset = max(lost.FirstOffset, v.loaded.End)
		v.pending = &lost
	}
	v.pending.LastOffset = lost.LastOffset
	return nil
}

// list adds a gap to the result, or extends the one that it continues.
func (v *salvager) list(gap Gap) {
	if last := len(v.gaps) - 1; last >= 0 && v.gaps[last].LastOffset+1 == gap.FirstOffset {
		v.gaps[last].LastOffset = gap.LastOffset
	} else {
		v.gaps = append(v.gaps, gap)
	}
	v.afterGap = true
	for _, txn := range v.open {
		txn.gap = len(v.gaps) - 1
	}
}

// cutOpen notes the transactions for whose markers the last gap has had no room.
func (v *salvager) cutOpen() {
	if !v.afterGap {
		return
	}
	v.afterGap = false
	for _, txn := range v.open {
		txn.cut, txn.indexed, txn.committed = true, false, false
	}
}

// pass notes the transaction of an intact batch, and passes the batch on.
func (v *salvager) pass(b batch.Batch, from *splitter) error {
	v.cutOpen()
	v.timestampMs = b.MaxTimestamp()
	switch txn := v.open[b.ProducerID()]; {
	case !b.IsTransactional():
	case b.IsControl() && txn != nil && txn.cut:
		return v.end(txn, b.BaseOffset(), 0)
	case b.IsControl():
		delete(v.open, b.ProducerID())
	case txn != nil:
		txn.LastOffset, txn.epoch = b.LastOffset(), b.ProducerEpoch()
	default:
		txn = &openTransaction{epoch: b.ProducerEpoch()}
		txn.ProducerID, txn.FirstOffset, txn.LastOffset = b.ProducerID(), b.BaseOffset(), b.LastOffset()
		// Replay leaves only the aborted batches of a restored segment transactional.
		txn.indexed = from.index != nil && b.BaseOffset() < from.segment.End
		if txn.indexed && !from.segment.Restored {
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
	v.pending = nil
	if gap == nil || gap.FirstOffset >= limit {
		return nil
	}
	gap.LastOffset = min(gap.LastOffset, limit-1)
	v.list(*gap)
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
	for i, txn := range open[:gap.LastOffset+1-markersFrom] {
		if err := v.end(txn, markersFrom+int64(i), gapCoordinatorEpoch); err != nil {
			return err
		}
	}
	return nil
}

// finish fills a gap at the end, and aborts the transactions that still wait for that.
func (v *salvager) finish(end int64) error {
	err := v.fill(end)
	v.cutOpen()
	for _, txn := range v.oldestFirst() {
		if err == nil && txn.cut {
			err = v.end(txn, end, 0)
			end++
		}
	}
	return err
}

// forget removes a transaction that a gap has interrupted, and lists it if its outcome is unknown.
func (v *salvager) forget(txn *openTransaction) {
	delete(v.open, txn.ProducerID)
	if !txn.indexed {
		v.gaps[txn.gap].Hidden = append(v.gaps[txn.gap].Hidden, txn.HiddenTransaction)
	}
}

// end passes on a marker for a transaction that a gap has interrupted.
func (v *salvager) end(txn *openTransaction, offset int64, coordinatorEpoch int32) error {
	v.forget(txn)
	marker, err := txnmarker.Marker{
		ProducerID: txn.ProducerID, ProducerEpoch: txn.epoch, CoordinatorEpoch: coordinatorEpoch, Commit: txn.committed,
	}.Batch(time.UnixMilli(v.timestampMs), false)
	if err != nil {
		return err
	}
	batch.Batch(marker).SetBaseOffset(offset)
	return v.each(marker)
}
