package batch

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"hash"
	"io"
	"math"

	"github.com/klamm/klamm/internal/base/reuse"
	"github.com/klamm/klamm/protocol"
)

const (
	// maxFilterKey is the size of the largest key that Scan passes on as it is. Values and
	// headers are never held, so they can have any size.
	maxFilterKey = 8 << 20
	// maxFilterGrowth limits what a rewrite may add to twice the original size. A delete
	// horizon lengthens every record, and the producer may have compressed harder.
	maxFilterGrowth = 32 << 20
)

// CheckRewritable returns protocol.ErrMessageTooLarge if a Filter might fail to rewrite a validated batch, because its
// producer has compressed it far better than the Filter can. recordBytes is Result.RecordBytes.
func CheckRewritable(b Batch, recordBytes int64) error {
	limit := min(2*len(b)+maxFilterGrowth/2, math.MaxInt32) // the other half is for a delete horizon
	if recordBytes <= int64(limit) {
		return nil
	}
	_, err := RecompressWithin(b, b.Codec(), b.Codec().DefaultLevel(), recordBytes, limit)
	if errors.Is(err, protocol.ErrMessageTooLarge) {
		return protocol.Errorf(protocol.ErrMessageTooLarge,
			"The log cleaner could not rewrite this batch within %d bytes; send smaller batches, or compress them with a smaller window.", limit)
	}
	return err
}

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
	Offset int64
	// Key is nil if there is none, and is valid only during the call. A digest stands for a key of over 8 MiB in a
	// compressed batch. Use Identity to compare keys.
	Key       []byte
	Tombstone bool
}

// Identity returns bytes that are equal for equal keys, whichever codecs their batches have.
func (r KeyedRecord) Identity() []byte {
	if len(r.Key) <= maxFilterKey {
		return r.Key
	}
	digest := newKeyDigest()
	digest.Write(r.Key)
	return digest.Sum(nil)
}

// newKeyDigest has a prefix, so that a key differs from another key which an application has set to its SHA-256.
func newKeyDigest() hash.Hash {
	digest := sha256.New()
	digest.Write([]byte("large key of a compacted topic"))
	return digest
}

// Filter removes records from batches, one batch at a time: Scan shows the records
// and Rewrite builds the result. The zero value is ready to use, and reuses its buffers.
type Filter struct {
	source   Batch
	records  []byte // uncompressed, unless streamed
	streamed bool   // the records are too large to hold and are decompressed for each use
	plain    stream

	decompressed []byte
	retained     bytes.Buffer
	result       []byte
	prefix       [2*binary.MaxVarintLen64 + 1]byte
}

// Scan calls visit for each record of b. visit must not read another batch, and b must
// stay unchanged until Rewrite.
func (f *Filter) Scan(b Batch, visit func(KeyedRecord)) (err error) {
	reuse.Overwrite(f.decompressed)
	f.source, f.records, f.streamed = b, b.Records(), false
	if b.Codec() != CodecNone && b.RecordCount() > 0 {
		f.decompressed, err = Decompress(b.Codec(), f.decompressed[:0], b.Records(), smallBatch/2)
		f.records, f.streamed = f.decompressed, errors.Is(err, ErrDecompressedSize)
		if err != nil && !f.streamed {
			return err
		}
	}
	base := b.BaseOffset()
	return f.each(nil, func(s *stream, _ int64) error {
		offset := base + int64(s.length())
		key, tombstone, err := s.key()
		if err == nil {
			visit(KeyedRecord{offset, key, tombstone})
		}
		return err
	})
}

// each calls visit for the selected records, or all if that is nil, with
// the stream at the record's offset delta.
func (f *Filter) each(selected []bool, visit func(s *stream, timestamp int64) error) (err error) {
	f.plain = plainStream(f.records)
	s := &f.plain
	if f.streamed {
		if s, err = openStream(f.source.Codec(), f.source.Records(), maxDecompressed, nil); err != nil {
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
		if selected == nil || selected[i] {
			s.skip(1) // attributes
			if err := visit(s, base+s.varlong()); err != nil {
				return err
			}
		}
		s.skip(s.rem)
		if s.rem != 0 {
			return s.bad()
		}
	}
	if count != 0 && !s.atEnd() {
		return s.bad()
	}
	return nil
}

// key reads a record's key, and whether its value is null.
func (s *stream) key() (key []byte, tombstone bool, _ error) {
	length := s.length()
	size := max(length, 0)
	if size > maxFilterKey && s.codec != CodecNone {
		return s.keyDigest(size)
	}
	if size >= s.rem || (len(s.buf) <= size && !s.ensure(size+1)) {
		return nil, false, s.bad()
	}
	if length >= 0 {
		key = s.buf[:size:size]
	}
	// Reading on could move the window under the key. The lowest bit of the value's length is its sign.
	return key, s.buf[size]&1 != 0, nil
}

// keyDigest is like key for a key that is too large to hold.
func (s *stream) keyDigest(size int) (key []byte, tombstone bool, _ error) {
	if size >= s.rem {
		return nil, false, s.bad()
	}
	digest := newKeyDigest()
	for size > 0 && s.ensure(1) {
		n := min(size, len(s.buf))
		digest.Write(s.buf[:n])
		s.skip(n)
		size -= n
	}
	if size > 0 || !s.ensure(1) {
		return nil, false, s.bad()
	}
	return digest.Sum(nil), s.buf[0]&1 != 0, nil
}

// Rewrite returns the scanned batch with the records selected by index, at least one. It has
// the original's offsets, epochs and sequences. A positive deleteHorizon is set in it. The
// batch is valid until the next call.
func (f *Filter) Rewrite(selected []bool, codec Codec, deleteHorizon int64) (Batch, error) {
	b := f.source
	attributes, base := b.Attributes()&^codecMask|int16(codec), b.BaseTimestamp()
	if deleteHorizon > 0 {
		attributes, base = attributes|deleteHorizonBit, deleteHorizon
	}
	reuse.Overwrite(f.result)
	dst := limitedBuffer{buf: append(f.result[:0], b[:HeaderSize]...), limit: min(2*len(b)+maxFilterGrowth, math.MaxInt32)}
	count, newest := 0, int64(math.MinInt64)
	err := f.compress(&dst, codec, func(w io.Writer) error {
		return f.each(selected, func(s *stream, timestamp int64) error {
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
