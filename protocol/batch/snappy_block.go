package batch

import "encoding/binary"

// A raw snappy block is its decoded length as a varint, and then elements. The low two bits
// of an element's tag give its kind:
//
//	0  literal  the other bits are the length − 1, or from 60 on the size of that number + 59
//	1  copy     3 bits of length − 4, and 3 high bits of the offset; one more byte of offset
//	2  copy     6 bits of length − 1; two bytes of offset
//	3  copy     6 bits of length − 1; four bytes of offset
//
// The library's fast decoder also accepts S2, which Kafka's consumers cannot read, and its
// strict one is slow. Most of the time goes into mispredicted branches, so this decoder
// handles literals and copies with the same instructions.

// snappyTag is what a tag says about its element.
type snappyTag struct {
	mask    uint32 // selects the offset, or a long literal's length, from the next four bytes
	high    uint16 // bits of the offset
	length  uint8  // above copySlack for a long literal
	literal int8   // −1 for a literal, 0 for a copy
}

// snappySizes are the sizes of the elements, without the bytes of a long literal.
var snappyTags, snappySizes = describeSnappyTags()

func describeSnappyTags() (tags [256]snappyTag, sizes [256]uint8) {
	for tag := range tags {
		n := uint8(tag >> 2)
		switch kind := tag & 3; {
		case kind == 0 && n < 60:
			tags[tag], sizes[tag] = snappyTag{length: n + 1, literal: -1}, n+2
		case kind == 0:
			tags[tag], sizes[tag] = snappyTag{mask: 1<<(8*(n-59)) - 1, length: copySlack + 1, literal: -1}, n-58
		case kind == 1:
			tags[tag], sizes[tag] = snappyTag{mask: 0xff, high: uint16(n>>3) << 8, length: n&7 + 4}, 2
		case kind == 2:
			tags[tag], sizes[tag] = snappyTag{mask: 0xffff, length: n + 1}, 3
		default:
			tags[tag], sizes[tag] = snappyTag{mask: 0xffffffff, length: n + 1}, 5
		}
	}
	return tags, sizes
}

// snappyBuffer is the size of the buffer that decodeSnappy needs.
func snappyBuffer(size int, elements []byte) int { return size + len(elements) + 2*copySlack + 1 }

// decodeSnappy reports whether the elements decode to exactly size bytes, which it puts at
// the start of buf. It first copies the elements behind them, so that one index can refer
// to a literal or to earlier output.
func decodeSnappy(buf []byte, size int, elements []byte) bool {
	in, out := size+copySlack, 0
	end := in + copy(buf[in:], elements)
	for in < end && out < size {
		head := (*[5]byte)(buf[in : in+5])
		tag := &snappyTags[head[0]]
		length, literal := int(tag.length), int(tag.literal)
		offset := int(binary.LittleEndian.Uint32(head[1:])&tag.mask) | int(tag.high)
		from := (in+1)&literal | (out-offset)&^literal
		in += int(snappySizes[head[0]])
		switch {
		case (offset-length)&^literal|from|(copySlack-length) >= 0:
			dst, src := (*[copySlack]byte)(buf[out:out+copySlack]), (*[copySlack]byte)(buf[from:from+copySlack])
			*(*[16]byte)(dst[:]) = [16]byte(src[:])
			*(*[16]byte)(dst[16:]) = [16]byte(src[16:])
			*(*[16]byte)(dst[32:]) = [16]byte(src[32:])
			*(*[16]byte)(dst[48:]) = [16]byte(src[48:])
		case literal != 0:
			if length = offset + 1; length <= 0 || length > end-in || length > size-out {
				return false
			}
			in += copy(buf[out:], buf[in:in+length])
		case offset <= 0 || from < 0:
			return false
		default:
			copyOverlapping(buf[from:out+length], offset)
		}
		out += length
	}
	return in == end && out == size
}
