package storage

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/internal/logfile/txnmarker"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/internal/damage"
)

// A transaction whose marker is discarded would take the outcome of its producer's next transaction. So the
// replacement has a marker for each transaction that has ended in it. The transaction index tells which those are, unless it
// was rebuilt without the damaged batches (damage_aborts.go). A transaction that may have ended there is then aborted.

const (
	// markerBytes is the size of a marker's batch.
	markerBytes = 78
	// maxInspectedBytes bounds the damaged bytes that are searched for headers.
	maxInspectedBytes = 8 << 20
)

// interruptedTxn is a transaction that is open where a discarded range begins.
type interruptedTxn struct {
	OpenTransaction
	lastTimestampMs int64
	// next is its producer's first marker after the range, if there is one before any further damage.
	next *txnmarker.Marker
	// These are set if records of that producer, or of a later epoch of it, precede that marker.
	hasLaterRecords, hasLaterEpoch bool

	// These describe the marker that it needs. offset is −1 if any offset will do.
	isCommitted, fences bool
	offset              int64
	// mayBeAborted is set if the index cannot rule out that the lost marker was an abort.
	mayBeAborted bool
}

// discard extends a patch up to an offset without any record.
func (r *repair) discard(p *patch, limit int64) error {
	ended, err := r.endedTransactions(p, limit)
	if err != nil {
		return err
	}
	byOffset, free := map[int64]*interruptedTxn{}, limit-1
	for _, t := range ended {
		for ; t.offset < 0 && free >= p.after; free-- {
			if byOffset[free] == nil {
				t.offset = free
			}
		}
		// A transaction that gets no offset takes the outcome of its producer's next marker.
		if t.offset >= 0 {
			byOffset[t.offset] = t
		} else if t.mayBeAborted && (t.next == nil || t.next.Commit) {
			return fmt.Errorf("%d transactions may have ended at the offsets %d to %d, which have no room for all their markers, so a discard "+
				"could expose aborted records. If their producers still run, try again later. Otherwise restore the topic from a backup, "+
				"or give up all records before offset %d with klamm topic delete-records, and end the transactions that stay open with klamm txn abort",
				len(ended), p.From, limit-1, limit)
		}
	}
	for _, offset := range slices.Sorted(maps.Keys(byOffset)) {
		if err := cmp.Or(r.pad(p, offset), r.stageMarker(p, byOffset[offset])); err != nil {
			return err
		}
	}
	return r.pad(p, limit)
}

func (r *repair) stageMarker(p *patch, t *interruptedTxn) error {
	marker := txnmarker.Marker{
		ProducerID:       t.ProducerID,
		ProducerEpoch:    t.ProducerEpoch,
		CoordinatorEpoch: max(t.CoordinatorEpoch, 0),
		Commit:           t.isCommitted,
	}
	if t.fences {
		marker.ProducerEpoch++
	}
	b, err := marker.Batch(time.UnixMilli(t.lastTimestampMs), false)
	if err != nil {
		return err
	}
	batch.Batch(b).SetBaseOffset(p.after)
	batch.Batch(b).SetLeaderEpoch(int32(r.nextEpoch(p)))
	if _, err := r.staged.Write(b); err != nil {
		return err
	}
	p.markers = append(p.markers, t)
	p.after, p.size = p.after+1, p.size+int64(len(b))
	return nil
}

// endedTransactions returns the transactions that need a marker between the end of a patch and an offset.
func (r *repair) endedTransactions(p *patch, limit int64) (ended []*interruptedTxn, _ error) {
	damaged := make([]byte, min(p.End-p.Start, maxInspectedBytes))
	n, _ := r.scan.File.ReadAt(damaged, p.Start) // What cannot be read gives no hint.
	if damaged = damaged[:n]; hasOnlyRecords(p.Range, damaged) {
		return nil, nil
	}
	open, err := r.interruptedTransactions(p)
	if err != nil || len(open) == 0 {
		return nil, err
	}
	if b := correctMarker(damaged); b != nil && p.To == p.From+1 {
		marker, _ := producer.ParseMarker(b)
		open = slices.DeleteFunc(open, func(t *interruptedTxn) bool { return t.ProducerID != b.ProducerID() })
		for _, t := range open {
			t.isCommitted, t.fences = !marker.Abort, b.ProducerEpoch() > t.ProducerEpoch
		}
		return open, nil
	}
	l := r.log
	aborts, indexErr := l.searchAborted(open[0].FirstOffset, p.To)
	hasAllAborts := indexErr == nil && r.hadAllAborts
	for _, t := range open {
		i := slices.IndexFunc(aborts, func(a producer.AbortedTxn) bool {
			return a.ProducerID == t.ProducerID && a.FirstOffset <= t.LastOffset && t.LastOffset < a.LastOffset
		})
		current, isOpen := l.OpenTransaction(t.ProducerID)
		switch commits := t.next != nil && t.next.Commit; {
		case i >= 0 && p.after <= aborts[i].LastOffset && aborts[i].LastOffset < limit:
			t.offset = aborts[i].LastOffset
		case i >= 0: // An intact marker aborts it.
			continue
		case commits && t.next.ProducerEpoch == t.ProducerEpoch+1 && !t.hasLaterEpoch:
			continue // Each transaction of this producer has an epoch of its own, so that marker is its own.
		case t.next != nil && !t.hasLaterRecords && p.To == p.From+1:
			continue // That marker has nothing else to end.
		case !hasAllAborts:
			t.mayBeAborted = true
			// A producer that is still in this transaction must not continue it.
			if t.next == nil && !t.hasLaterRecords && isOpen && current.LastOffset == t.LastOffset && t.ProducerEpoch < math.MaxInt16 {
				t.fences = true
			}
		case t.hasMarkerHeaderIn(damaged):
			t.isCommitted = true
		case commits, isOpen && current.FirstOffset <= t.LastOffset:
			continue
		default:
			t.isCommitted = true
		}
		ended = append(ended, t)
	}
	return likeliestFirst(ended, damaged, int(limit-p.after)), nil
}

// correctMarker returns the marker that differs from some bytes in at most one bit, or nil. Its CRC proves its producer
// and its outcome. Producer IDs are consecutive, so a damaged ID often names another open transaction.
func correctMarker(damaged []byte) batch.Batch {
	if len(damaged) != markerBytes {
		return nil
	}
	for bit := range markerBytes * 8 {
		b := batch.Batch(bytes.Clone(damaged))
		b[bit/8] ^= 1 << (bit % 8) // The CRC does not cover the first bits, so they try the bytes as they are.
		if b.CRC() != b.ComputeCRC() || !b.IsControl() {
			continue
		}
		if _, ok := producer.ParseMarker(b); ok {
			return b
		}
	}
	return nil
}

// hasOnlyRecords reports whether what is left of a range's headers rules out a marker.
func hasOnlyRecords(r damage.Range, damaged []byte) bool {
	if r.Start < r.End && r.To == r.From+1 && r.End-r.Start != markerBytes {
		return true
	}
	next, position := r.From, r.Start
	for b := batch.Batch(damaged); len(b) >= batch.HeaderSize && b.BaseOffset() == next && b.Size() >= batch.HeaderSize; {
		// One damaged field must not hide a marker.
		hasMarkersProducer := b.HasProducerID() && b.BaseSequence() < 0
		if b.Size() == markerBytes && (b.IsControl() || hasMarkersProducer) {
			return false
		}
		next, position, b = b.NextOffset(), position+int64(b.Size()), b[min(b.Size(), len(b)):]
	}
	return next == r.To && position == r.End
}

// likeliestFirst sorts transactions by the evidence that their markers were in a range. If those with proof need all of its
// offsets, it omits the others.
func likeliestFirst(txns []*interruptedTxn, damaged []byte, offsets int) []*interruptedTxn {
	var placed, named, over, others []*interruptedTxn
	for _, t := range txns {
		switch {
		case t.offset >= 0:
			placed = append(placed, t)
		case t.hasMarkerHeaderIn(damaged):
			named = append(named, t)
		case t.isCommitted || t.hasLaterEpoch:
			over = append(over, t)
		case t.hasLaterRecords:
			others = slices.Insert(others, 0, t)
		default:
			others = append(others, t)
		}
	}
	if len(placed)+len(named) >= offsets {
		over, others = nil, nil
	}
	return slices.Concat(placed, named, over, others)
}

// hasMarkerHeaderIn reports whether some bytes have the producer's ID and epoch, followed by the base sequence −1 of a marker.
func (t *interruptedTxn) hasMarkerHeaderIn(data []byte) bool {
	return slices.ContainsFunc([]int16{t.ProducerEpoch, t.ProducerEpoch + 1}, func(epoch int16) bool {
		fields := binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint64(nil, uint64(t.ProducerID)), uint16(epoch))
		return bytes.Contains(data, append(fields, 0xff, 0xff, 0xff, 0xff))
	})
}

// interruptedTransactions returns the transactions that are open before a patch's range, by their first offsets.
func (r *repair) interruptedTransactions(p *patch) (open []*interruptedTxn, _ error) {
	l := r.log
	before, err := l.restoreProducers(p.From, p.From)
	if err != nil {
		return nil, l.walkFailed(err)
	}
	pending := map[int64]*interruptedTxn{}
	for entry := range before.Open() {
		t := &interruptedTxn{OpenTransaction: openTransaction(entry), lastTimestampMs: entry.LastTimestamp, offset: -1}
		endsIt := func(earlier *interruptedTxn) bool {
			return earlier.ProducerID == t.ProducerID && earlier.offset > t.LastOffset
		}
		hasMarker := func(other patch) bool { return slices.ContainsFunc(other.markers, endsIt) }
		if !slices.ContainsFunc(append(slices.Clip(r.patches), *p), hasMarker) {
			open, pending[t.ProducerID] = append(open, t), t
		}
	}
	if len(open) == 0 {
		return nil, nil
	}
	end := l.LEO()
	for _, later := range l.Damage() {
		if later.From >= p.To {
			end = min(end, later.From)
		}
	}
	return open, l.walkFailed(segment.Source(l.openSegment).Walk(p.To, end, func(b batch.Batch) error {
		t := pending[b.ProducerID()]
		if t == nil || !b.IsTransactional() {
			return nil
		}
		if !b.IsControl() {
			t.hasLaterRecords, t.hasLaterEpoch = true, t.hasLaterEpoch || b.ProducerEpoch() > t.ProducerEpoch
		} else if marker, ok := producer.ParseMarker(b); ok {
			t.next = &txnmarker.Marker{ProducerEpoch: b.ProducerEpoch(), Commit: !marker.Abort}
			delete(pending, t.ProducerID)
		}
		if len(pending) == 0 {
			return io.EOF
		}
		return nil
	}))
}
