package fetched

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"

	"github.com/klamm/klamm/protocol/batch"
)

// smallBatchBytes is the size up to which a batch is decompressed at once, by pooled decoders.
const smallBatchBytes = 2 << 20

// minDecoderBytes is the window that every zstd decoder should support (RFC 8878).
const minDecoderBytes = 8 << 20

// memoryError is a batch whose window or block has more than this many bytes.
type memoryError int

func (e memoryError) Error() string {
	return fmt.Sprintf("decompressing the batch needs more than the limit of %d bytes", int(e))
}

// source is the records of a batch, either whole or as a stream.
type source struct {
	whole  []byte
	stream *bufio.Reader
	zstd   *zstd.Decoder
	memory int // for a window or a block
}

// open returns the records. close must follow.
func open(codec batch.Codec, data []byte, memory int) (*source, error) {
	if codec == batch.CodecNone {
		return &source{whole: data}, nil
	}
	s := &source{memory: max(memory, minDecoderBytes)}
	var stream io.Reader
	if codec == batch.CodecSnappy {
		blocks := newSnappyBlocks(data)
		largest := blocks.largest()
		if largest > s.memory {
			return nil, memoryError(s.memory)
		}
		stream = blocks
		if largest > smallBatchBytes {
			s.stream = bufio.NewReader(stream)
			return s, nil
		}
	}
	whole, err := batch.Decompress(codec, nil, data, smallBatchBytes)
	if !errors.Is(err, batch.ErrDecompressedSize) {
		return &source{whole: whole}, err
	}
	err = nil
	switch codec {
	case batch.CodecGzip:
		stream, err = gzip.NewReader(bytes.NewReader(data))
	case batch.CodecLZ4:
		stream = lz4.NewReader(bytes.NewReader(data))
	case batch.CodecZstd:
		window := uint64(min(s.memory, 128<<20)) // Kafka accepts no larger one
		s.zstd, err = zstd.NewReader(bytes.NewReader(data), zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(window))
		stream = s.zstd
	}
	s.stream = bufio.NewReaderSize(stream, 64<<10)
	return s, s.explain(err)
}

func (s *source) close() {
	if s.zstd != nil {
		s.zstd.Close()
	}
}

func (s *source) explain(err error) error {
	switch {
	case errors.Is(err, zstd.ErrWindowSizeExceeded), errors.Is(err, zstd.ErrDecoderSizeExceeded):
		return memoryError(s.memory)
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return errRecord
	}
	return err
}

// length reads the size of the next record.
func (s *source) length() (int, error) {
	var size int64
	var err error
	if s.stream != nil {
		size, err = binary.ReadVarint(s.stream)
	} else {
		var n int
		if size, n = binary.Varint(s.whole); n <= 0 {
			return 0, errRecord
		}
		s.whole = s.whole[n:]
	}
	if size < 0 || size > math.MaxInt32 {
		return 0, errRecord
	}
	return int(size), s.explain(err)
}

// peek returns up to n of the next bytes, which are valid until the next call.
func (s *source) peek(n int) []byte {
	if s.stream == nil {
		return s.whole[:min(n, len(s.whole))]
	}
	data, _ := s.stream.Peek(n) // the caller notices that bytes are missing
	return data
}

// take returns the next n bytes, which stay valid.
func (s *source) take(n int) (data []byte, err error) {
	if s.stream != nil {
		data = make([]byte, n)
		_, err = io.ReadFull(s.stream, data)
		return data, s.explain(err)
	}
	if n > len(s.whole) {
		return nil, errRecord
	}
	data, s.whole = s.whole[:n:n], s.whole[n:]
	return data, nil
}

func (s *source) skip(n int) (err error) {
	if s.stream != nil {
		_, err = s.stream.Discard(n)
	} else {
		_, err = s.take(n)
	}
	return s.explain(err)
}

// snappyBlocks reads one raw block, or the blocks of snappy-java, each of which follows its length.
type snappyBlocks struct {
	rest           []byte
	framed         bool
	buffer, unread []byte
}

func newSnappyBlocks(data []byte) *snappyBlocks {
	const magic, headerSize = "\x82SNAPPY\x00", 16
	if len(data) >= headerSize && bytes.HasPrefix(data, []byte(magic)) {
		return &snappyBlocks{rest: data[headerSize:], framed: true}
	}
	return &snappyBlocks{rest: data}
}

// next returns a compressed block. One that is cut short fails when it is decoded.
func (s *snappyBlocks) next() (block []byte) {
	size := len(s.rest)
	if s.framed && size >= 4 {
		size = int(min(uint32(size-4), binary.BigEndian.Uint32(s.rest)))
		s.rest = s.rest[4:]
	}
	block, s.rest = s.rest[:size], s.rest[size:]
	return block
}

// largest returns the decompressed size of the largest block.
func (s *snappyBlocks) largest() (size int) {
	for ahead := *s; len(ahead.rest) > 0; {
		n, _ := s2.DecodedLen(ahead.next()) // decoding reports the error
		size = max(size, n)
	}
	return size
}

func (s *snappyBlocks) Read(p []byte) (n int, err error) {
	for len(s.unread) == 0 {
		if len(s.rest) == 0 {
			return 0, io.EOF
		}
		if s.buffer, err = s2.Decode(s.buffer[:cap(s.buffer)], s.next()); err != nil {
			return 0, err
		}
		s.unread = s.buffer
	}
	n = copy(p, s.unread)
	s.unread = s.unread[n:]
	return n, nil
}

// all returns the records whole, unless they have more than limit bytes.
func (s *source) all(limit int) ([]byte, error) {
	if s.stream == nil {
		return s.whole, nil
	}
	data, err := io.ReadAll(io.LimitReader(s.stream, int64(limit)+1))
	if len(data) > limit {
		return nil, memoryError(limit)
	}
	return data, err
}
