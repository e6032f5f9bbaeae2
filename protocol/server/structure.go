package server

import (
	"encoding/binary"

	"github.com/klamm/klamm/protocol"
)

// Decoding makes a struct of every array element, and an element may be a byte or
// two on the wire. So the limits apply to a request's structure: its bytes without
// the record batches of a Produce, which are not copied.
const (
	// maxStructure is above what clients send: a fetch of 100,000 topics has 5 MB.
	maxStructure = 8 << 20
	// freeStructure is the size up to which a request is not measured or charged.
	freeStructure = smallFrame
	// decodedPerByte is the most that decoding allocates per byte of structure.
	decodedPerByte = 80
	// handledPerEntry estimates what a handler and its response allocate for one
	// array entry of the request.
	handledPerEntry = 512
	// decodedPerTag is what an unknown tagged field takes in its map, besides its value.
	decodedPerTag = 80
)

// structureSize returns the bytes of a request's body that are structure; ok
// is false where the body cannot be read.
func structureSize(key, version int16, body []byte) (n int, ok bool) {
	if key != protocol.KeyProduce {
		return len(body), true
	}
	info, _ := protocol.API(key)
	w := walker{buf: body, flexible: info.IsFlexible(version)}
	records := 0
	w.skip(w.stringLength()) // transactional id
	w.skip(2 + 4)            // acks, timeout
	for topics := w.arrayLength(); topics > 0 && !w.bad; topics-- {
		if version >= 13 {
			w.skip(16)
		} else {
			w.skip(w.stringLength())
		}
		for partitions := w.arrayLength(); partitions > 0 && !w.bad; partitions-- {
			w.skip(4)
			size := w.bytesLength()
			w.skip(size)
			records += max(size, 0)
			w.tags()
		}
		w.tags()
	}
	return len(body) - records, !w.bad
}

// walker steps over the parts of a body. Negative lengths are nulls.
type walker struct {
	buf      []byte
	flexible bool
	bad      bool
}

func (w *walker) skip(n int) {
	if n > len(w.buf) {
		w.bad = true
		w.buf = nil
		return
	}
	w.buf = w.buf[max(n, 0):]
}

// fixed reads a big-endian integer of size bytes.
func (w *walker) fixed(size int) int {
	if len(w.buf) < size {
		w.bad = true
		w.buf = nil
		return 0
	}
	p := w.buf[:size]
	w.buf = w.buf[size:]
	if size == 2 {
		return int(int16(binary.BigEndian.Uint16(p)))
	}
	return int(int32(binary.BigEndian.Uint32(p)))
}

func (w *walker) uvarint() int {
	v, n := binary.Uvarint(w.buf)
	if n <= 0 || v > 1<<32-1 {
		w.bad = true
		w.buf = nil
		return 0
	}
	w.buf = w.buf[n:]
	return int(v)
}

func (w *walker) length(size int) int {
	if w.flexible {
		return int(int32(uint32(w.uvarint()))) - 1
	}
	return w.fixed(size)
}

func (w *walker) stringLength() int { return w.length(2) }
func (w *walker) bytesLength() int  { return w.length(4) }
func (w *walker) arrayLength() int  { return w.length(4) }

// tags steps over tagged fields.
func (w *walker) tags() {
	if !w.flexible {
		return
	}
	for count := w.uvarint(); count > 0 && !w.bad; count-- {
		w.uvarint()
		w.skip(w.uvarint())
	}
}
