package batch

import (
	"encoding/binary"
	"fmt"
	"io"
	"math"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"github.com/klamm/klamm/protocol"
)

// smallRecompress is the size up to which records are recompressed in one piece, with
// pooled encoders. Larger ones are recompressed as a stream.
const smallRecompress = 4 << 20

// streamEncoderBytes is the memory of the largest stream encoder, which is zstd's at its best level.
const streamEncoderBytes = 48 << 20

// Recompress is RecompressWithin without a limit on the result.
func Recompress(b Batch, codec Codec, level int, recordBytes int64) (Batch, error) {
	return RecompressWithin(b, codec, level, recordBytes, math.MaxInt32)
}

// RecompressWithin returns a copy of a validated batch with its records in another
// codec, at a level as Compress takes it. Only length, codec and CRC change in the header.
// recordBytes is Result.RecordBytes. It stops with protocol.ErrMessageTooLarge when the
// new batch exceeds maxBytes.
func RecompressWithin(b Batch, codec Codec, level int, recordBytes int64, maxBytes int) (Batch, error) {
	slots, recompress := lanes.Load().recompressing, recompressWhole
	if recordBytes > smallRecompress {
		slots, recompress = lanes.Load().recompressingLarge, recompressStream
	}
	slots <- struct{}{}
	defer func() { <-slots }()
	dst := limitedBuffer{buf: make([]byte, HeaderSize, HeaderSize+min(recordBytes, window)), limit: maxBytes}
	copy(dst.buf, b)
	if err := recompress(&dst, b, codec, level, recordBytes); err != nil {
		return nil, fmt.Errorf("recompress from %s to %s: %w", b.Codec(), codec, err)
	}
	out := Batch(dst.buf)
	binary.BigEndian.PutUint32(out[offsetLength:], uint32(len(out)-FrameSize))
	binary.BigEndian.PutUint16(out[offsetAttributes:], uint16(b.Attributes()&^codecMask|int16(codec)))
	out.SetCRC()
	return out, nil
}

func recompressWhole(dst *limitedBuffer, b Batch, codec Codec, level int, recordBytes int64) (err error) {
	plain := b.Records()
	if b.Codec() != CodecNone {
		if plain, err = Decompress(b.Codec(), make([]byte, 0, recordBytes), plain, recordBytes); err != nil {
			return err
		}
	}
	if dst.buf, err = Compress(codec, level, dst.buf, plain); err != nil {
		return err
	}
	return dst.checkRoom(0)
}

func recompressStream(dst *limitedBuffer, b Batch, codec Codec, level int, recordBytes int64) error {
	w, err := newStreamEncoder(dst, codec, level)
	if err != nil {
		return err
	}
	s := new(plainStream(b.Records()))
	if b.Codec() != CodecNone {
		if s, err = openStream(b.Codec(), b.Records(), recordBytes, nil); err != nil {
			return err
		}
		defer s.close()
	}
	for len(s.buf) > 0 || s.more() {
		n, err := w.Write(s.buf[:min(len(s.buf), window)])
		if err != nil {
			return err
		}
		s.buf = s.buf[n:]
	}
	if closer, ok := w.(io.Closer); ok && s.err == nil {
		return closer.Close()
	}
	return s.err
}

// newStreamEncoder returns an encoder that starts no goroutines, so it can be abandoned.
func newStreamEncoder(dst io.Writer, codec Codec, level int) (io.Writer, error) {
	switch codec {
	case CodecNone:
		return dst, nil
	case CodecGzip:
		return gzip.NewWriterLevel(dst, min(max(level, gzip.DefaultCompression), gzip.BestCompression))
	case CodecSnappy:
		return &xerialWriter{out: dst}, nil
	case CodecLZ4:
		w := newLZ4(lz4Levels[lz4Effort(level)])
		w.Reset(dst)
		return w, nil
	case CodecZstd:
		return zstd.NewWriter(dst, zstd.WithEncoderLevel(zstdEffort(level)),
			zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(smallBatch), zstd.WithLowerEncoderMem(true))
	default:
		return nil, fmt.Errorf("%s is unknown", codec)
	}
}

// limitedBuffer is a writer that fails instead of growing beyond its limit.
type limitedBuffer struct {
	buf   []byte
	limit int
}

func (b *limitedBuffer) checkRoom(n int) error {
	if len(b.buf)+n > b.limit {
		return fmt.Errorf("batch exceeds %d bytes: %w", b.limit, protocol.ErrMessageTooLarge)
	}
	return nil
}

func (b *limitedBuffer) Write(p []byte) (int, error) {
	if err := b.checkRoom(len(p)); err != nil {
		return 0, err
	}
	b.buf = append(b.buf, p...)
	return len(p), nil
}
