package batch

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"math"
)

// Layout of a message of magic 0 or 1, big-endian. Kafka wrote these before 0.11 and
// still stores, replicates and serves them:
//
//	 0 offset      int64   of the last inner message if the message is compressed
//	 8 length      int32   bytes after this field
//	12 CRC-32      uint32  IEEE, of everything from byte 16
//	16 magic       int8
//	17 attributes  int8    codec and, with magic 1, timestamp type, as in a batch
//	18 timestamp   int64   only with magic 1
//	   key, value  int32 length (−1 = null) and bytes, each
//
// The value of a compressed message holds uncompressed messages. Their offsets are
// absolute with magic 0 and relative with magic 1 (KIP-31).
const (
	legacyOffsetCRC        = 12
	legacyOffsetAttributes = 17
	legacyOffsetTimestamp  = 18

	// LegacyCRCStart is the first byte that the CRC of a legacy message covers.
	LegacyCRCStart = offsetMagic
	// MinStoredSize is the size of the smallest entry of a log, in any format.
	MinStoredSize = FrameSize + minOldLength

	// maxLegacyBytes limits what Upconvert decompresses into memory.
	maxLegacyBytes = 64 << 20
)

// IsLegacy reports whether the magic is 0 or 1.
func (b Batch) IsLegacy() bool { return b[offsetMagic] < 2 }

// LegacyHeader describes a message of magic 0 or 1, given its first MinStoredSize
// bytes, as a batch header without records. Size, Magic and CRC are the message's own.
// BaseOffset equals LastOffset, because only decompression can tell the first offset.
func LegacyHeader(message []byte) Batch {
	h := Batch(bytes.Repeat([]byte{0xff}, HeaderSize)) // no leader epoch, timestamp or producer
	copy(h, message[:FrameSize])
	h[offsetMagic] = message[offsetMagic]
	copy(h[offsetCRC:], message[legacyOffsetCRC:offsetMagic])
	attributes := message[legacyOffsetAttributes] & codecMask
	if h.Magic() == 1 {
		attributes |= message[legacyOffsetAttributes] & appendTimeBit
		copy(h[offsetMaxTimestamp:], message[legacyOffsetTimestamp:MinStoredSize])
	}
	binary.BigEndian.PutUint16(h[offsetAttributes:], uint16(attributes))
	binary.BigEndian.PutUint32(h[offsetLastDelta:], 0)
	binary.BigEndian.PutUint32(h[offsetRecordCount:], 1)
	return h
}

// NextStored is Next for the contents of a log. For a message of magic 0 or 1 it
// returns the LegacyHeader.
func NextStored(buf []byte) (Batch, []byte, error) {
	b, rest, err := Next(buf)
	if err != ErrOldMagic {
		return b, rest, err
	}
	size := Batch(buf).Size()
	if size > len(buf) {
		return nil, buf, ErrIncomplete
	}
	return LegacyHeader(buf), buf[size:], nil
}

// WholeStored is Whole for the contents of a log, which may have any magic.
func WholeStored(records []byte) ([]byte, error) {
	for at := 0; ; {
		b, _, err := NextStored(records[at:])
		switch {
		case isIncomplete(err):
			return records[:at], nil
		case err != nil:
		case b.IsLegacy():
			err = checkLegacyCRC(b, records[at:])
		default:
			err = b.CheckCRC()
		}
		if err != nil {
			return nil, err
		}
		at += b.Size()
	}
}

func checkLegacyCRC(header Batch, message []byte) error {
	if crc32.ChecksumIEEE(message[LegacyCRCStart:header.Size()]) != header.CRC() {
		return ErrCRC
	}
	return nil
}

// Upconvert is Next for readers of a log's records. It checks the CRC of a message of
// magic 0 or 1 and returns its records as a new, uncompressed batch of magic 2.
func Upconvert(buf []byte) (Batch, []byte, error) {
	outer, rest, err := NextStored(buf)
	if err != nil || !outer.IsLegacy() {
		return outer, rest, err
	}
	messages, err := legacyMessages(outer, buf)
	if err != nil {
		return nil, buf, err
	}
	b, err := buildFromLegacy(outer, messages)
	if err != nil {
		return nil, buf, err
	}
	return b, rest, nil
}

// legacyMessages returns the uncompressed messages that a message stands for.
func legacyMessages(header Batch, message []byte) ([]byte, error) {
	if err := checkLegacyCRC(header, message); err != nil {
		return nil, err
	}
	if header.Codec() == CodecNone {
		return message[:header.Size()], nil
	}
	r, ok := parseLegacy(header, message)
	if !ok {
		return nil, errRecords
	}
	if header.Codec() == CodecLZ4 && header.Magic() == 0 {
		r.Value = repairLZ4Header(r.Value)
	}
	return Decompress(header.Codec(), nil, r.Value, maxLegacyBytes)
}

// repairLZ4Header returns a copy of a frame with the right header checksum. With magic 0,
// Kafka computed it over the wrong bytes (KIP-57).
func repairLZ4Header(frame []byte) []byte {
	end := lz4ShortestHeader - 1
	if len(frame) > end && frame[4]&lz4ContentSize != 0 {
		end += 8
	}
	if len(frame) > end {
		frame = bytes.Clone(frame)
		frame[end] = byte(xxHash32(frame[4:end]) >> 8)
	}
	return frame
}

func buildFromLegacy(outer Batch, messages []byte) (Batch, error) {
	if len(messages) < MinStoredSize {
		return nil, errRecords
	}
	first := Batch(messages).BaseOffset()
	builder := NewBuilder(Options{BaseOffset: first, LeaderEpoch: -1, AppendTime: outer.IsAppendTime()})
	for last := int64(-1); len(messages) > 0; {
		h, rest, err := NextStored(messages)
		if err != nil || h.Magic() != outer.Magic() || h.Codec() != CodecNone {
			return nil, errRecords
		}
		r, ok := parseLegacy(h, messages)
		delta := h.BaseOffset() - first
		if !ok || delta <= last || delta > math.MaxInt32 {
			return nil, errRecords
		}
		r.OffsetDelta = int32(delta)
		if outer.IsAppendTime() {
			r.Timestamp = outer.MaxTimestamp()
		}
		builder.AppendAt(r)
		last, messages = delta, rest
	}
	b, err := builder.Build()
	if err == nil && outer.Magic() == 1 {
		b.SetBaseOffset(outer.LastOffset() - int64(b.LastOffsetDelta()))
	}
	return b, err
}

// parseLegacy returns the timestamp, key and value of a message.
func parseLegacy(header Batch, message []byte) (Record, bool) {
	p := message[legacyOffsetTimestamp+8*int(header.Magic()) : header.Size()]
	var fields [2][]byte
	for i := range fields {
		if len(p) < 4 {
			return Record{}, false
		}
		n := int(int32(binary.BigEndian.Uint32(p)))
		if p = p[4:]; n > len(p) {
			return Record{}, false
		}
		if n >= 0 {
			fields[i], p = p[:n], p[n:]
		}
	}
	return Record{Timestamp: header.MaxTimestamp(), Key: fields[0], Value: fields[1]}, len(p) == 0
}
