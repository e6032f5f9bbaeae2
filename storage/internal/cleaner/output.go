package cleaner

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"time"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol/batch"
)

// maxMergedBytes leaves room below the format's 2 GiB for batches that grow.
const maxMergedBytes = 3 << 29

// output builds one cleaned segment from consecutive inputs. It has no file for as long as
// it equals the beginning of the first input.
type output struct {
	*pass
	inputs  []Segment
	segment *segment.Segment
	file    io.Writer

	// dropped is the header of the last batch if that was dropped, and droppedAt its
	// position if it was empty already, or −1.
	dropped   batch.Batch
	droppedAt int64
}

// hasRoomFor reports whether a segment fits even if it loses no record. A little more than
// segment.bytes is allowed, or a few leftover records could never merge with a full segment.
func (o *output) hasRoomFor(s Segment) bool {
	if o.segment == nil {
		return true
	}
	limit := min(int64(o.SegmentBytes)+int64(o.SegmentBytes)/16, maxMergedBytes)
	entries := int64(o.segment.Offsets.Entries) + s.Size/int64(max(o.IndexInterval, batch.HeaderSize))
	bytesFit := o.segment.Size+s.Size <= limit
	offsetsFit := s.End-1-o.segment.Base <= math.MaxInt32 // An index stores offsets relative to the base.
	indexFits := o.segment.Offsets.Entries == 0 || entries*segment.TimeEntrySize <= int64(o.IndexBytes)
	return bytesFit && offsetsFit && indexFits
}

func (o *output) addInput(s Segment) {
	if o.segment == nil {
		o.segment = segment.New(s.Base, time.Time{})
	}
	o.inputs = append(o.inputs, s)
}

// drop leaves a batch out, unless keepHeader follows.
func (o *output) drop(b stored) {
	o.dropped, o.droppedAt = b.AppendEmpty(o.dropped[:0]), -1
	if b.RecordCount() == 0 && b.Size() == batch.HeaderSize {
		o.droppedAt = b.position
	}
}

// keepHeader adds the last batch without its records, if it was dropped.
func (o *output) keepHeader(ctx context.Context) error {
	if len(o.dropped) == 0 {
		return nil
	}
	o.txns.retain(o.dropped)
	return o.keep(ctx, stored{Batch: o.dropped, header: o.dropped, position: o.droppedAt})
}

// keep adds a batch unchanged.
func (o *output) keep(ctx context.Context, b stored) error {
	if o.file == nil && len(o.inputs) == 1 && b.position == o.segment.Size {
		o.index(b.header)
		return nil
	}
	raw, err := b.bytes()
	if err != nil {
		return err
	}
	return o.add(ctx, b.header, raw)
}

// add writes a batch.
func (o *output) add(ctx context.Context, header batch.Batch, raw []byte) error {
	if o.segment.Size+int64(len(raw)) > math.MaxInt32 {
		return errors.New("the cleaned segment would exceed 2 GiB")
	}
	if err := o.create(ctx); err != nil {
		return err
	}
	o.index(header)
	for len(raw) > 0 {
		n := min(len(raw), cap(o.writeBuffer)-len(o.writeBuffer))
		if o.writeBuffer, raw = append(o.writeBuffer, raw[:n]...), raw[n:]; len(raw) > 0 {
			if err := o.flush(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

func (o *output) index(header batch.Batch) {
	s := o.segment
	s.AddBatch(header, s.Size, o.IndexInterval)
	s.Size, s.Next = s.Size+int64(header.Size()), header.NextOffset()
	o.dropped = o.dropped[:0]
}

// create starts the file, if there is none, with the unchanged beginning of the first input.
func (o *output) create(ctx context.Context) (err error) {
	if o.file != nil {
		return nil
	}
	if o.file, err = o.log.Create(o.segment.Base); err != nil {
		return err
	}
	in, err := o.log.Open(o.inputs[0])
	if err != nil {
		return err
	}
	defer in.File.Release()
	for at := int64(0); at < o.segment.Size; at += int64(cap(o.writeBuffer)) {
		chunk := o.writeBuffer[:min(o.segment.Size-at, int64(cap(o.writeBuffer)))]
		if n, err := in.File.ReadAt(chunk, at); n < len(chunk) {
			return fmt.Errorf("read segment %d at byte %d: %w", o.segment.Base, at, err)
		}
		o.writeBuffer = chunk
		if err := o.flush(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (o *output) flush(ctx context.Context) error {
	n, err := o.file.Write(o.writeBuffer)
	o.writeBuffer = o.writeBuffer[:0]
	o.result.WrittenBytes += int64(n)
	if err != nil {
		return err
	}
	return o.throttle(ctx, n)
}

// finish replaces the inputs, unless nothing has changed.
func (o *output) finish(ctx context.Context) error {
	if o.segment == nil {
		return nil
	}
	if err := o.keepHeader(ctx); err != nil {
		return err
	}
	o.result.OutputBytes += o.segment.Size
	for _, s := range o.inputs {
		o.result.InputBytes += s.Size
	}
	if o.file == nil && len(o.inputs) == 1 {
		return nil
	}
	if err := o.create(ctx); err != nil {
		return err
	}
	if err := o.flush(ctx); err != nil {
		return err
	}
	if err := o.confirmOpenTransactions(ctx); err != nil {
		return err
	}
	o.segment.IndexMaxTimestamp()
	return o.log.Swap(o.inputs, o.segment)
}
