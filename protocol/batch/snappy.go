package batch

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"

	"github.com/klauspost/compress/snappy"
)

// Two framings of snappy are in use: one raw block (librdkafka, franz-go), and
// the stream of snappy-java, which Kafka's own client writes and reads:
//
//	magic        8 bytes  82 "SNAPPY" 00
//	version      int32    big-endian, as the lengths
//	compatible   int32
//	per block    int32 length, then a raw block
//
// snappy-java repeats the 16 bytes in front of a block where streams were joined.
var xerialMagic = []byte("\x82SNAPPY\x00")

const xerialHeader = 16

var (
	errSnappy        = errors.New("not a snappy block")
	errSnappyVersion = errors.New("a joined snappy stream has a version below 1")
)

// maxSnappyRatio bounds what a block may claim: its densest element makes 64
// bytes of 3. So the claim allocates in proportion to what was sent.
const maxSnappyRatio = 22

type snappyDecoder struct {
	src    []byte
	xerial bool
	joined bool // the first stream header has been read
	strict bool
	memory int
	block  []byte // decoded, kept for the next one up to keptBlock
	rest   []byte // of block, unread
}

func (d *snappyDecoder) reset(src []byte, opts decodeOptions) error {
	d.src, d.rest, d.memory, d.strict, d.joined = src, nil, opts.memory, opts.strict, false
	d.xerial = bytes.HasPrefix(src, xerialMagic)
	return nil
}

func (d *snappyDecoder) close() {
	d.src, d.rest = nil, nil
	if cap(d.block) > keptBlock {
		d.block = nil
	}
}

func (d *snappyDecoder) Read(p []byte) (int, error) {
	for len(d.rest) == 0 {
		block, err := d.nextBlock()
		if err != nil {
			return 0, err
		}
		if err := d.decode(block); err != nil {
			return 0, err
		}
	}
	n := copy(p, d.rest)
	d.rest = d.rest[n:]
	return n, nil
}

// nextBlock cuts the next raw block off the payload.
func (d *snappyDecoder) nextBlock() ([]byte, error) {
	if len(d.src) == 0 {
		return nil, io.EOF
	}
	if !d.xerial {
		block := d.src
		d.src = nil
		return block, nil
	}
	for bytes.HasPrefix(d.src, xerialMagic) {
		if len(d.src) < xerialHeader {
			return nil, io.ErrUnexpectedEOF
		}
		// snappy-java checks the version in every header but the first.
		if version := int32(binary.BigEndian.Uint32(d.src[len(xerialMagic):])); d.strict && d.joined && version < 1 {
			return nil, errSnappyVersion
		}
		d.src, d.joined = d.src[xerialHeader:], true
	}
	if len(d.src) == 0 {
		return nil, io.EOF
	}
	if len(d.src) < 4 {
		return nil, io.ErrUnexpectedEOF
	}
	n := int32(binary.BigEndian.Uint32(d.src))
	if n < 0 || int64(n) > int64(len(d.src)-4) {
		return nil, io.ErrUnexpectedEOF
	}
	block := d.src[4 : 4+n]
	d.src = d.src[4+n:]
	return block, nil
}

func (d *snappyDecoder) decode(block []byte) error {
	size, err := snappy.DecodedLen(block)
	switch {
	case err != nil:
		return err
	case size > maxSnappyRatio*len(block):
		return errSnappy
	case size > d.memory:
		return errMemory
	}
	_, n := binary.Uvarint(block)
	elements := block[n:]
	if snappyBuffer(size, elements) > smallBatch { // too large for a copy of the input
		d.block = sized(d.block, size)
		d.rest, err = snappy.DecodeStrict(d.block, block)
		return err
	}
	d.block = sized(d.block, snappyBuffer(size, elements))
	if !decodeSnappy(d.block, size, elements) {
		return errSnappy
	}
	d.rest = d.block[:size]
	return nil
}

// xerialWriter writes the stream format of snappy-java, one block per Write.
type xerialWriter struct {
	out io.Writer
	buf []byte // nil before the first block
}

func (w *xerialWriter) Write(p []byte) (int, error) {
	buf := w.buf[:0]
	if buf == nil {
		buf = append(append(buf, xerialMagic...), 0, 0, 0, 1, 0, 0, 0, 1)
	}
	at := len(buf)
	buf, err := Compress(CodecSnappy, 0, append(buf, 0, 0, 0, 0), p)
	if err != nil {
		return 0, err
	}
	binary.BigEndian.PutUint32(buf[at:], uint32(len(buf)-at-4))
	w.buf = buf
	if _, err := w.out.Write(buf); err != nil {
		return 0, err
	}
	return len(p), nil
}
