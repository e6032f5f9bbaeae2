package batch

import (
	"errors"
	"io"
	"math/bits"

	"github.com/klauspost/compress/zstd"
)

// A zstd frame (RFC 8878):
//
//	magic       4 bytes
//	descriptor  byte     bit 5: single segment, whose window is the content size
//	window      byte     unless single segment; bits 3 to 7 are log2(size) − 10
//	                     dictionary ID and content size, if the descriptor says so
//	per block   3 bytes  little-endian: bit 0 last, bits 1 and 2 type, then the size
//	checksum    4 bytes  if the descriptor says so
const (
	zstdDescriptorAt  = 4
	zstdWindowAt      = 5
	zstdSingleSegment = 1 << 5
	zstdMinWindowLog  = 10
	zstdBlockHeader   = 3
	zstdRunBlock      = 1 // the type of a block that repeats one byte
	zstdMaxBlock      = 128 << 10

	maxWindow = 128 << 20 // the largest that Kafka accepts
)

// zstdDecoder decodes frame by frame. The library allocates the window that a frame
// declares, and streaming encoders declare up to 128 MiB for a batch of any size. So the
// decoder lowers the declared window to what the frame can fill and the lane can afford.
// That never changes the output: a match beyond the lowered window is an error.
type zstdDecoder struct {
	dec    *zstd.Decoder
	memory int
	rest   []byte // the frames after the current one

	frame    zstdFrame
	inFrame  bool
	capped   int // the current frame's window if memory has limited it, else 0
	produced int // by the current frame
}

// zstdFrame reads a frame whose first bytes may have been replaced.
type zstdFrame struct {
	patched    [zstdWindowAt + 1]byte
	head, body []byte
}

func (f *zstdFrame) Read(p []byte) (int, error) {
	if len(f.head)+len(f.body) == 0 {
		return 0, io.EOF
	}
	n := copy(p, f.head)
	m := copy(p[n:], f.body)
	f.head, f.body = f.head[n:], f.body[m:]
	return n + m, nil
}

// setWindow makes the frame declare a window of 2^log bytes.
func (f *zstdFrame) setWindow(log int) {
	replaced := copy(f.patched[:], f.body)
	if f.patched[zstdDescriptorAt]&zstdSingleSegment != 0 {
		replaced-- // it had no window byte
	}
	f.patched[zstdDescriptorAt] &^= zstdSingleSegment
	f.patched[zstdWindowAt] = byte(log-zstdMinWindowLog) << 3
	f.head, f.body = f.patched[:], f.body[replaced:]
}

func (d *zstdDecoder) reset(src []byte, opts decodeOptions) (err error) {
	d.rest, d.memory, d.inFrame = src, opts.memory, false
	if d.dec == nil {
		d.dec, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(maxWindow))
	}
	return err
}

func (d *zstdDecoder) Read(p []byte) (int, error) {
	for {
		if !d.inFrame {
			if err := d.nextFrame(); err != nil {
				return 0, err
			}
		}
		n, err := d.dec.Read(p)
		d.produced += n
		switch {
		case errors.Is(err, io.EOF):
			d.inFrame = false
		case err != nil && d.capped > 0 && d.produced+zstdMaxBlock > d.capped:
			return 0, errMemory
		case err != nil:
			return 0, err
		}
		if n > 0 || d.inFrame {
			return n, nil
		}
	}
}

func (d *zstdDecoder) nextFrame() error {
	if len(d.rest) == 0 {
		return io.EOF
	}
	var h zstd.Header
	if err := h.Decode(d.rest); err != nil {
		return err
	}
	size, blocks, ok := measureZstdFrame(&h, d.rest)
	if !ok {
		return io.ErrUnexpectedEOF
	}
	declared := h.WindowSize
	if h.SingleSegment {
		declared = h.FrameContentSize
	}
	if declared > maxWindow {
		return zstd.ErrWindowSizeExceeded
	}
	d.frame, d.rest = zstdFrame{body: d.rest[:size]}, d.rest[size:]
	d.inFrame, d.capped, d.produced = true, 0, 0
	needed, affordable := bits.Len(uint(max(blocks, 1)*zstdMaxBlock-1)), bits.Len(uint(d.memory))-1
	if log := min(needed, affordable); declared > 1<<log {
		d.frame.setWindow(log)
		if affordable < needed {
			d.capped = 1 << log
		}
	}
	return d.dec.Reset(&d.frame)
}

// measureZstdFrame returns the size of the first frame and the number of its blocks.
// It reports false if src ends before the frame does.
func measureZstdFrame(h *zstd.Header, src []byte) (size, blocks int, ok bool) {
	size = h.HeaderSize + int(h.SkippableSize)
	for last := h.Skippable; !last; blocks++ {
		if size+zstdBlockHeader > len(src) {
			return 0, 0, false
		}
		head := int(src[size]) | int(src[size+1])<<8 | int(src[size+2])<<16
		content := head >> 3
		if head>>1&3 == zstdRunBlock {
			content = 1
		}
		size, last = size+zstdBlockHeader+content, head&1 != 0
	}
	if h.HasCheckSum {
		size += 4
	}
	return size, blocks, size <= len(src)
}

func (d *zstdDecoder) close() {
	d.rest, d.frame = nil, zstdFrame{}
	if d.dec != nil && d.memory > smallBatch {
		d.dec.Close() // its window may be too large for the pool
		d.dec = nil
	}
}
