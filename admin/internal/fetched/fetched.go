// Package fetched reads the records of a Fetch response in pieces of a limited size.
//
// franz-go decompresses a whole response at once, and a megabyte can hold gigabytes. Package
// protocol/batch streams, but holds a decoder that a broker in the same process may wait for, so it
// serves only small batches here.
//
// Start reading at Partition.Each.
package fetched

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol/batch"
)

const (
	// pieceBytes is about the memory of the records that are passed on together.
	pieceBytes = 1 << 20
	// recordBytes and headerBytes are the memory of the structs, here and in package admin.
	recordBytes, headerBytes = 400, 80
	// keptBytes is how much of a record that exceeds the limit is passed on.
	keptBytes = 64 << 10
)

// Partition is the part of a Fetch response for one partition.
type Partition struct {
	Topic    string
	Response *kmsg.FetchResponseTopicPartition
	// From and Until are the offsets that are wanted. Until is exclusive.
	From, Until   int64
	ReadCommitted bool
	// MaxRecordBytes limits a record of a compressed batch, and the memory of any record's headers.
	MaxRecordBytes int
}

type truncationKey struct{}

// Truncation returns why a record is incomplete, or "".
func Truncation(r *kgo.Record) string {
	if r.Context == nil {
		return ""
	}
	reason, _ := r.Context.Value(truncationKey{}).(string)
	return reason
}

func truncate(r *kgo.Record, reason string) {
	r.Context = context.WithValue(context.Background(), truncationKey{}, reason)
}

// Each passes the records to handle in pieces, without control records, and returns the offset
// at which to fetch next. An error of handle is returned as it is. Records before an unreadable
// batch are passed on first.
func (p Partition) Each(ctx context.Context, handle func([]*kgo.Record) error) (next int64, err error) {
	w := walk{Partition: p, next: p.From, handle: handle, aborted: make(map[int64]bool)}
	if p.ReadCommitted {
		w.aborts = slices.SortedFunc(slices.Values(p.Response.AbortedTransactions), func(a, b abort) int { return cmp.Compare(a.FirstOffset, b.FirstOffset) })
	}
	for rest := p.Response.RecordBatches; err == nil && len(rest) > 0 && w.next < p.Until; {
		var b batch.Batch
		if b, rest, err = batch.Upconvert(rest); errors.Is(err, batch.ErrIncomplete) {
			return w.next, w.flush() // a broker cuts the last batch at the size limit
		}
		if err == nil {
			err = w.batch(ctx, b)
		}
	}
	return w.next, cmp.Or(w.flush(), err)
}

type abort = kmsg.FetchResponseTopicPartitionAbortedTransaction

// walk is Each in progress.
type walk struct {
	Partition
	next   int64
	handle func([]*kgo.Record) error
	piece  []*kgo.Record
	bytes  int // of piece

	aborts  []abort        // that have not begun yet
	aborted map[int64]bool // by producer ID
}

func (w *walk) flush() error {
	piece := w.piece
	w.piece, w.bytes = nil, 0
	if len(piece) == 0 {
		return nil
	}
	return w.handle(piece)
}

// isAborted follows the transactions. Every batch must pass through it in order.
func (w *walk) isAborted(b batch.Batch) bool {
	for ; len(w.aborts) > 0 && w.aborts[0].FirstOffset <= b.LastOffset(); w.aborts = w.aborts[1:] {
		w.aborted[w.aborts[0].ProducerID] = true
	}
	if b.IsControl() && w.aborted[b.ProducerID()] && isAbortMarker(b) {
		delete(w.aborted, b.ProducerID())
	}
	return b.IsTransactional() && w.aborted[b.ProducerID()]
}

// isAbortMarker reads the type in the key of a control record, which follows its version.
func isAbortMarker(b batch.Batch) (aborts bool) {
	_ = b.Each(func(r batch.Record) error { // an unreadable marker aborts nothing
		aborts = len(r.Key) >= 4 && r.Key[2] == 0 && r.Key[3] == 0
		return nil
	})
	return aborts
}

func (w *walk) batch(ctx context.Context, b batch.Batch) error {
	if err := b.CheckCRC(); err != nil {
		return err
	}
	if !w.isAborted(b) && !b.IsControl() && b.NextOffset() > w.next && b.RecordCount() > 0 {
		err := w.records(ctx, b)
		if tooLarge, ok := errors.AsType[memoryError](err); ok {
			r := w.newRecord(b, max(w.next, b.BaseOffset()), b.MaxTimestamp())
			truncate(r, fmt.Sprintf("offsets %d to %d are not shown, because %v", r.Offset, b.LastOffset(), tooLarge))
			err = w.add(r, 0)
		}
		if err != nil {
			return err
		}
	}
	w.next = max(w.next, min(b.NextOffset(), w.Until))
	return nil
}

func (w *walk) newRecord(b batch.Batch, offset, timestampMs int64) *kgo.Record {
	if b.IsAppendTime() {
		timestampMs = b.MaxTimestamp()
	}
	return &kgo.Record{Topic: w.Topic, Partition: w.Response.Partition, LeaderEpoch: b.LeaderEpoch(), Offset: offset, Timestamp: time.UnixMilli(timestampMs)}
}

// add takes a record that keeps size bytes in memory, apart from its structs.
func (w *walk) add(r *kgo.Record, size int) error {
	if r.Offset >= w.Until {
		return nil
	}
	w.piece, w.next = append(w.piece, r), r.Offset+1
	w.bytes += size + recordBytes + headerBytes*len(r.Headers)
	if w.bytes < pieceBytes {
		return nil
	}
	return w.flush()
}

var errRecord = errors.New("a record of the batch is malformed")

// maxHeadBytes holds the attributes, the timestamp and the offset of a record.
const maxHeadBytes = 16

func (w *walk) records(ctx context.Context, b batch.Batch) error {
	src, err := open(b.Codec(), b.Records(), w.MaxRecordBytes)
	if err != nil {
		return err
	}
	defer src.close()
	for range b.RecordCount() {
		size, err := src.length()
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		head := kbin.Reader{Src: src.peek(min(size, maxHeadBytes))}
		head.Int8()
		timestampMs, offset := b.BaseTimestamp()+head.Varlong(), b.BaseOffset()+int64(head.Varint())
		switch {
		case !head.Ok():
			return errRecord
		case offset >= w.Until:
			return nil
		case offset < w.next:
			err = src.skip(size)
		default:
			err = w.record(src, size, w.newRecord(b, offset, timestampMs), b.Codec() != batch.CodecNone)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (w *walk) record(src *source, size int, r *kgo.Record, compressed bool) error {
	kept := size
	if compressed && size > w.MaxRecordBytes {
		kept = min(keptBytes, w.MaxRecordBytes)
		truncate(r, fmt.Sprintf("only the beginning of the record is shown, because it has %d bytes and the limit is %d", size, w.MaxRecordBytes))
	}
	data, err := src.take(kept)
	if err == nil {
		err = src.skip(size - kept)
	}
	if err != nil {
		return err
	}
	in := afterHead(data)
	if kept < size {
		r.Key, r.Value = beginning(&in), beginning(&in)
		return w.add(r, kept)
	}
	r.Key, r.Value = in.VarintBytes(), in.VarintBytes()
	count := int(in.VarintArrayLen())
	if most := w.MaxRecordBytes / headerBytes; count > most {
		truncate(r, fmt.Sprintf("only %d of the record's %d headers are shown", most, count))
		count = most
	}
	r.Headers = make([]kgo.RecordHeader, max(count, 0))
	for i := range r.Headers {
		r.Headers[i] = kgo.RecordHeader{Key: in.VarintString(), Value: in.VarintBytes()}
	}
	if !in.Ok() {
		return errRecord
	}
	return w.add(r, kept)
}

// afterHead returns a reader at the key of a record.
func afterHead(record []byte) kbin.Reader {
	in := kbin.Reader{Src: record}
	in.Int8()
	in.Varlong()
	in.Varint()
	return in
}

// beginning reads as much of a key or value as there is.
func beginning(in *kbin.Reader) []byte {
	size := int(in.Varint())
	if size < 0 {
		return nil
	}
	return append([]byte{}, in.Span(min(size, len(in.Src)))...)
}
