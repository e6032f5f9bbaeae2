package batch

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"

	"github.com/klauspost/compress/gzip"
)

// A gzip member without optional fields (RFC 1952), as producers write it:
//
//	magic, method, flags  1f 8b 08 00
//	time, flags, system   6 bytes
//	DEFLATE stream
//	CRC-32, size          uint32 each, little-endian, of the uncompressed bytes
const (
	gzipPrefix  = "\x1f\x8b\x08\x00"
	gzipHeader  = 10
	gzipTrailer = 8
	// maxGzipRatio bounds the buffer above keptBlock that a claimed size can allocate.
	maxGzipRatio = 32
)

// gzipDecoder decompresses such a member at once, and streams everything else. It refuses
// bytes after the last member. Kafka ignores them, but Go's gzip readers do not, so such a
// batch would block the Go consumers of its partition.
type gzipDecoder struct {
	inflater inflater
	block    []byte // kept for the next payload up to keptBlock

	streaming bool
	stream    gzip.Reader
	src       bytes.Reader // the payload if streaming, and otherwise the records
}

func (d *gzipDecoder) reset(src []byte, _ decodeOptions) error {
	records, ok := d.decodeWhole(src, smallBatch)
	d.streaming = !ok
	if ok {
		d.src.Reset(records)
		return nil
	}
	d.src.Reset(src)
	return d.stream.Reset(&d.src)
}

// decodeWhole succeeds if src is one plain and intact member of at most limit bytes.
func (d *gzipDecoder) decodeWhole(src []byte, limit int) ([]byte, bool) {
	if len(src) < gzipHeader+gzipTrailer || string(src[:len(gzipPrefix)]) != gzipPrefix {
		return nil, false
	}
	body := src[gzipHeader:]
	trailer := body[len(body)-gzipTrailer:]
	size := int64(binary.LittleEndian.Uint32(trailer[4:]))
	if size > int64(min(limit, max(keptBlock-copySlack, maxGzipRatio*len(src)))) {
		return nil, false
	}
	d.block = sized(d.block, int(size)+copySlack)
	records := d.block[:size]
	return records, d.inflater.inflate(d.block, body, len(body)-gzipTrailer) &&
		crc32.ChecksumIEEE(records) == binary.LittleEndian.Uint32(trailer)
}

func (d *gzipDecoder) Read(p []byte) (int, error) {
	if d.streaming {
		return d.stream.Read(p)
	}
	return d.src.Read(p)
}

func (d *gzipDecoder) close() {
	d.src.Reset(nil)
	if cap(d.block) > keptBlock {
		d.block = nil
	}
}
