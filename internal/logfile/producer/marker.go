package producer

import (
	"encoding/binary"

	"github.com/klamm/klamm/protocol/batch"
)

// Types of the control records that end a transaction.
const (
	ControlAbort  = 0
	ControlCommit = 1
)

// ParseMarker reads the one record of a control batch. It reports false for
// control records of another type and for what is no control record at all.
//
//	length varint, attributes int8, timestamp delta varlong, offset delta varint,
//	key length varint: int16 version (0), int16 type (0 abort, 1 commit)
//	value length varint: int16 version (0), int32 coordinator epoch
func ParseMarker(b batch.Batch) (Marker, bool) {
	if len(b) < batch.HeaderSize || b.RecordCount() != 1 || b.Codec() != batch.CodecNone {
		return Marker{}, false
	}
	buf := b.Records()
	varint := func() int64 {
		v, n := binary.Varint(buf)
		if n <= 0 {
			buf = nil
			return -1
		}
		buf = buf[n:]
		return v
	}
	part := func() []byte {
		size := varint()
		if size < 0 || size > int64(len(buf)) {
			buf = nil
			return nil
		}
		p := buf[:size]
		buf = buf[size:]
		return p
	}
	varint() // length
	if len(buf) == 0 {
		return Marker{}, false
	}
	buf = buf[1:] // attributes
	varint()      // timestamp delta
	varint()      // offset delta
	key, value := part(), part()
	if len(key) < 4 || len(value) < 6 {
		return Marker{}, false
	}
	kind := binary.BigEndian.Uint16(key[2:])
	if kind != ControlAbort && kind != ControlCommit {
		return Marker{}, false
	}
	return Marker{
		Abort:            kind == ControlAbort,
		CoordinatorEpoch: int32(binary.BigEndian.Uint32(value[2:])),
	}, true
}

// Marker is the content of a control record that ends a transaction.
type Marker struct {
	Abort            bool
	CoordinatorEpoch int32
}
