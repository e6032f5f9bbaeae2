package batch

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/klamm/klamm/protocol"
)

const (
	// maxFilterKey limits a key in a batch that is filtered as a stream. Values and
	// headers are never held, so they can have any size.
	maxFilterKey = 8 << 20
	// maxFilterGrowth limits what a rewrite may add to twice the original size. A delete
	// horizon lengthens every record, and the producer may have compressed harder.
	maxFilterGrowth = 32 << 20
)

var errLargeKey = fmt.Errorf("a key decompresses to more than %d bytes: %w", maxFilterKey, protocol.ErrRecordListTooLarge)

// DeleteHorizon returns the time in milliseconds from which compaction may remove the
// batch's tombstones or its transaction marker (KIP-534), if one is set.
func (b Batch) DeleteHorizon() (int64, bool) {
	return b.BaseTimestamp(), b.Attributes()&deleteHorizonBit != 0
}

// AppendEmpty appends the batch without its records to dst. What remains preserves its
// offsets, its leader epoch and its producer's sequence.
func (b Batch) AppendEmpty(dst []byte) []byte {
	dst = append(dst, b[:HeaderSize]...)
	Batch(dst[len(dst)-HeaderSize:]).finish(b.Attributes()&^(codecMask|deleteHorizonBit), -1, b.MaxTimestamp(), 0)
	return dst
}

// finish sets the header fields that depend on the records.
func (b Batch) finish(attributes int16, baseTimestamp, maxTimestamp int64, count int) {
	binary.BigEndian.PutUint32(b[offsetLength:], uint32(len(b)-FrameSize))
	binary.BigEndian.PutUint16(b[offsetAttributes:], uint16(attributes))
	binary.BigEndian.PutUint64(b[offsetBaseTimestamp:], uint64(baseTimestamp))
	binary.BigEndian.PutUint64(b[offsetMaxTimestamp:], uint64(maxTimestamp))
	binary.BigEndian.PutUint32(b[offsetRecordCount:], uint32(count))
	b.SetCRC()
}

// KeyedRecord is what compaction needs to know of a record.
type KeyedRecord struct {
	Offset    int64
	Key       []byte // nil if there is none; valid only during the call
	Tombstone bool
}

// Filter removes records from batches, one batch at a time: Select chooses the records
// and Rewrite builds the result. The zero value is ready to use, and reuses its buffers.
type Filter struct {
	source   Batch
	records  []byte // uncompressed, unless streamed
	streamed bool   // the records are too large to hold and are decompressed for each use
	selected []bool

	decompressed []byte
	retained     bytes.Buffer
	result       []byte
	prefix       [2*binary.MaxVarintLen64 + 1]byte
}

// Select calls keep for each record of b and returns how many it kept. keep must not read
// another batch. b must stay unchanged until Rewrite.
func (f *Filter) Select(b Batch, keep func(KeyedRecord) bool) (kept int, err error) {
	f.source, f.records, f.streamed, f.selected = b, b.Records(), false, f.selected[:0]
	if b.Codec() != CodecNone && b.RecordCount() > 0 {
		f.decompressed, err = Decompress(b.Codec(), f.decompressed[:0], b.Records(), smallBatch/2)
		f.records, f.streamed = f.decompressed, errors.Is(err, ErrDecompressedSize)
		if err != nil && !f.streamed {
			return 0, err
		}
	}
	base := b.BaseOffset()
	err = f.each(func(s *stream, _ int, _ int64) error {
		r, err := s.keyed(base)
		if err != nil {
			return err
		}
		ok := keep(r)
		if f.selected = append(f.selected, ok); ok {
			kept++
		}
		return nil
	})
	return kept, err
}

// each calls visit for every record, with the stream at the record's offset delta.
func (f *Filter) each(visit func(s *stream, index int, timestamp int64) error) (err error) {
	s := new(plainStream(f.records))
	if f.streamed {
		if s, err = openStream(f.source.Codec(), f.source.Records(), maxDecompressed, false); err != nil {
			return err
		}
		defer s.close()
	}
	base, count := f.source.BaseTimestamp(), int(f.source.RecordCount())
	for i := range count {
		s.rem = binary.MaxVarintLen64
		size := s.length()
		if s.rem < 0 {
			return s.bad()
		}
		s.rem = size
		s.skip(1) // attributes
		if err := visit(s, i, base+s.varlong()); err != nil {
			return err
		}
		if s.skip(s.rem); s.rem != 0 {
			return s.bad()
		}
	}
	if count != 0 && !s.atEnd() {
		return s.bad()
	}
	return nil
}

// keyed reads a record from its offset delta to the length of its value.
func (s *stream) keyed(baseOffset int64) (KeyedRecord, error) {
	r := KeyedRecord{Offset: baseOffset + int64(s.length())}
	length := s.length()
	size := max(length, 0)
	if size > maxFilterKey && s.codec != CodecNone {
		return r, errLargeKey
	}
	// Reading on could move the window under the key, so the value's length is only peeked at.
	need := min(s.rem, size+binary.MaxVarintLen64)
	if need <= size || !s.ensure(need) {
		return r, s.bad()
	}
	value, n := binary.Varint(s.buf[size:need])
	if n <= 0 {
		return r, s.bad()
	}
	if r.Tombstone = value < 0; length >= 0 {
		r.Key = s.buf[:size:size]
	}
	return r, nil
}

// Rewrite returns a batch of the selected records, of which there is at least one. It has
// the original's offsets, epochs and sequences. A positive deleteHorizon is set in it. The
// batch is valid until the next call.
func (f *Filter) Rewrite(codec Codec, deleteHorizon int64) (Batch, error) {
	b := f.source
	attributes, base := b.Attributes()&^codecMask|int16(codec), b.BaseTimestamp()
	if deleteHorizon > 0 {
		attributes, base = attributes|deleteHorizonBit, deleteHorizon
	}
	dst := limitedBuffer{buf: append(f.result[:0], b[:HeaderSize]...), limit: min(2*len(b)+maxFilterGrowth, math.MaxInt32)}
	count, newest := 0, int64(math.MinInt64)
	err := f.compress(&dst, codec, func(w io.Writer) error {
		return f.each(func(s *stream, i int, timestamp int64) error {
			if !f.selected[i] {
				return nil
			}
			count, newest = count+1, max(newest, timestamp)
			return f.copyRecord(w, s, timestamp-base)
		})
	})
	if err != nil {
		return nil, err
	}
	if b.IsAppendTime() {
		newest = b.MaxTimestamp()
	}
	f.result = dst.buf
	Batch(f.result).finish(attributes, base, newest, count)
	return f.result, nil
}

// compress appends to dst, in a codec, the records that write produces.
func (f *Filter) compress(dst *limitedBuffer, codec Codec, write func(io.Writer) error) (err error) {
	switch {
	case codec == CodecNone:
		return write(dst)
	case !f.streamed:
		f.retained.Reset()
		if err = write(&f.retained); err == nil {
			dst.buf, err = Compress(codec, codec.DefaultLevel(), dst.buf, f.retained.Bytes())
		}
		return err
	}
	encoder, err := newStreamEncoder(dst, codec, codec.DefaultLevel())
	if err != nil {
		return err
	}
	blocks := bufio.NewWriterSize(encoder, window)
	if err = write(blocks); err == nil {
		err = blocks.Flush()
	}
	if closer, ok := encoder.(io.Closer); ok && err == nil {
		err = closer.Close()
	}
	return err
}

// copyRecord writes the current record with another timestamp delta.
func (f *Filter) copyRecord(w io.Writer, s *stream, timestampDelta int64) error {
	prefix := binary.AppendVarint(f.prefix[:0], int64(1+varintSize(timestampDelta)+s.rem))
	_, err := w.Write(binary.AppendVarint(append(prefix, 0), timestampDelta))
	for err == nil && s.rem > 0 {
		if !s.ensure(1) {
			return s.bad()
		}
		n := min(s.rem, len(s.buf))
		_, err = w.Write(s.buf[:n])
		s.skip(n)
	}
	return err
}
