package storage

import (
	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol/batch"
)

// OutlineRequest selects batches by their offsets.
type OutlineRequest struct {
	// From and To are the offsets that are wanted, inclusive. If none of them has a batch, the
	// next batch is returned.
	From, To int64
	// MaxBytes and MinOneBatch are those of Log.Read.
	MaxBytes    int
	MinOneBatch bool
	// ReadCommitted hides the batches of aborted transactions.
	ReadCommitted bool
}

// BatchOutline describes one batch of a Slice.
type BatchOutline struct {
	// First and Last are its offsets, inclusive. Compaction may have removed some records.
	First, Last int64
	// Hidden is set for a control batch, an empty batch and an aborted one.
	Hidden bool

	span        segment.Span
	transaction int64 // the producer ID of a transactional batch, otherwise −1
}

// outliner collects the batches of a read.
type outliner struct {
	next, to int64
	batches  []BatchOutline
}

// add notes the batch at a file position, and reports whether more are wanted.
func (o *outliner) add(b batch.Batch, position int64) bool {
	out := BatchOutline{
		First:       b.BaseOffset(),
		Last:        b.LastOffset(),
		span:        segment.Span{Position: position, Size: int64(b.Size())},
		transaction: -1,
	}
	if b.IsLegacy() {
		out.First = o.next // a compressed message has only its last offset
	} else {
		out.Hidden = b.IsControl() || b.RecordCount() == 0
		if b.IsTransactional() {
			out.transaction = b.ProducerID()
		}
	}
	o.batches, o.next = append(o.batches, out), b.NextOffset()
	return o.next <= o.to
}

func (o *outliner) query(req OutlineRequest, limit int64) segment.Query {
	return segment.Query{Offset: req.From, Limit: limit, MaxBytes: req.MaxBytes, MinOneBatch: req.MinOneBatch, Visit: o.add}
}

// ReadOutline is Read for a caller that decides about single batches. It reads their headers.
// No record exists between req.From and the first batch, or between two batches.
func (l *Log) ReadOutline(req OutlineRequest, limit int64) (*Slice, []BatchOutline, error) {
	for {
		o := outliner{next: req.From, to: req.To}
		s, err := l.read(o.query(req, limit))
		if err != nil || s.size == 0 || !req.ReadCommitted {
			return s, o.batches, err
		}
		if err = l.hideAborted(req.From, o.batches); err == nil && !s.Outdated() {
			return s, o.batches, nil
		}
		s.Release()
		if err != nil {
			return nil, nil, err
		}
	}
}

func (l *Log) hideAborted(from int64, batches []BatchOutline) error {
	aborted, err := l.abortedInRange(from, batches[len(batches)-1].Last+1)
	if err != nil {
		return err
	}
	markAborted(aborted, batches)
	return l.CheckTransactions()
}

func markAborted(aborted []producer.AbortedTxn, batches []BatchOutline) {
	// One producer's transactions do not overlap, and are in the order of their markers.
	byProducer := make(map[int64][]int)
	for i, t := range aborted {
		byProducer[t.ProducerID] = append(byProducer[t.ProducerID], i)
	}
	for i := range batches {
		b := &batches[i]
		for _, j := range byProducer[b.transaction] {
			if aborted[j].LastOffset >= b.First {
				b.Hidden = b.Hidden || aborted[j].FirstOffset <= b.Last
				break
			}
		}
	}
}

// Narrow cuts a slice from ReadOutline down to the batches from first to last.
func (s *Slice) Narrow(first, last BatchOutline) {
	s.position, s.size = first.span.Position, int(last.span.End()-first.span.Position)
}
