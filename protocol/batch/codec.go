package batch

import (
	"fmt"
	"io"
	"math/bits"
	"sync"

	"github.com/klamm/klamm/protocol"
)

// String returns the codec's name as in compression.type.
func (c Codec) String() string {
	switch c {
	case CodecNone:
		return "none"
	case CodecGzip:
		return "gzip"
	case CodecSnappy:
		return "snappy"
	case CodecLZ4:
		return "lz4"
	case CodecZstd:
		return "zstd"
	default:
		return fmt.Sprintf("codec-%d", int8(c))
	}
}

// ErrCodec: the codec is unknown, or the bytes are not in its format. Kafka
// answers UNKNOWN_SERVER_ERROR, since to it this is an exception nobody
// expected; it is the producer's fault all the same and no bug of ours.
var ErrCodec = fmt.Errorf("cannot decompress records: %w", protocol.ErrUnknownServerError)

// decoder decompresses one payload after another.
type decoder interface {
	io.Reader
	// reset starts with a payload, which is read in place.
	reset(src []byte, opts decodeOptions) error
	// close lets go of the payload and of what is too large to keep.
	close()
}

// decoders are pooled per codec; their windows and tables are the larger part
// of what decompression allocates.
var decoders [CodecZstd + 1]sync.Pool

type decodeOptions struct {
	// memory limits the window or block. Beyond it, Read returns errMemory.
	memory int
	// strict refuses what can be decoded, but not by Kafka's Java consumer.
	strict bool
}

// newDecoder returns a decoder for a known codec, from the pool if possible.
func newDecoder(codec Codec) decoder {
	if d, ok := decoders[codec].Get().(decoder); ok {
		return d
	}
	switch codec {
	case CodecGzip:
		return new(gzipDecoder)
	case CodecSnappy:
		return new(snappyDecoder)
	case CodecLZ4:
		return new(lz4Decoder)
	default:
		return new(zstdDecoder)
	}
}

// keptBlock is the largest buffer that a pooled decoder keeps.
const keptBlock = 2 << 20

// sized returns a buffer of n bytes with any content, which is buf if that has room.
func sized(buf []byte, n int) []byte {
	switch {
	case n <= cap(buf):
		return buf[:n]
	case n > keptBlock:
		return make([]byte, n)
	}
	return make([]byte, n, 1<<bits.Len(uint(n-1)))
}

// Decompress appends the decompressed src to dst. More than limit bytes are
// ErrDecompressedSize.
func Decompress(codec Codec, dst, src []byte, limit int64) ([]byte, error) {
	if codec == CodecNone {
		return append(dst, src...), nil
	}
	s, err := openStream(codec, src, limit, nil)
	if err != nil {
		return nil, err
	}
	defer s.close()
	for s.more() {
		dst = append(dst, s.buf...)
		s.buf = nil
	}
	return dst, s.err
}
