package batch

import (
	"encoding/binary"
	"math/bits"
)

// inflater decompresses a DEFLATE stream (RFC 1951) whose input and output are both in
// memory, so it needs neither a window nor a call for each input byte. It only reports
// success or failure, and declines rare but valid streams, such as those with an incomplete
// code. The caller then uses the library, which has the last word.
type inflater struct {
	bitReader
	literals, distances huffman
}

const (
	// copySlack is how far a copy may write or read beyond its end, so that it can move
	// whole words.
	copySlack = 64

	// Building a block's tables costs as much as decoding a few hundred bytes, so a stream
	// of many smaller blocks is declined.
	freeBlocks, bytesPerBlock = 16, 256

	maxCodeBits     = 15
	endOfBlock      = 256
	literalSymbols  = 288
	distanceSymbols = 32
)

// bitReader reads bits from the least significant on, and zeros after the end of src.
type bitReader struct {
	src  []byte
	pos  int    // of the first byte that is not counted in n
	bits uint64 // the next n bits
	n    uint
}

// refill makes at least 56 bits available.
func (r *bitReader) refill() {
	var word [8]byte
	copy(word[:], r.src[min(r.pos, len(r.src)):])
	r.bits |= binary.LittleEndian.Uint64(word[:]) << r.n
	r.pos += int(63-r.n) >> 3
	r.n |= 56
}

func (r *bitReader) take(n uint) int {
	if r.n < n {
		r.refill()
	}
	v := r.bits & (1<<n - 1)
	r.bits, r.n = r.bits>>n, r.n-n
	return int(v)
}

// align drops the rest of the current byte, and returns the position of the next one.
func (r *bitReader) align() int {
	r.pos -= int(r.n >> 3)
	r.bits, r.n = 0, 0
	return r.pos
}

// inflate reports whether the first size bytes of src are a stream that exactly fills dst,
// apart from its last copySlack bytes.
func (f *inflater) inflate(dst, src []byte, size int) bool {
	f.bitReader = bitReader{src: src}
	defer func() { f.src = nil }()
	out := 0
	for blocks, last := 0, false; !last; blocks++ {
		last = f.take(1) == 1
		switch kind := f.take(2); {
		case kind == 0:
			out = f.storedBlock(dst, out)
		case kind == 1 && f.useFixedCodes(), kind == 2 && f.readCodes():
			out = f.compressedBlock(dst, out)
		default:
			return false
		}
		if out < 0 || f.pos > len(src)+8 || blocks > freeBlocks+f.pos/bytesPerBlock {
			return false
		}
	}
	return f.align() == size && out == len(dst)-copySlack
}

// storedBlock copies a block to dst[out:], and returns its end or −1.
func (f *inflater) storedBlock(dst []byte, out int) int {
	block := f.src[min(f.align(), len(f.src)):]
	if len(block) < 4 {
		return -1
	}
	n := int(binary.LittleEndian.Uint16(block))
	if uint16(n) != ^binary.LittleEndian.Uint16(block[2:]) || n > len(block)-4 || n > len(dst)-copySlack-out {
		return -1
	}
	f.pos += 4 + n
	return out + copy(dst[out:], block[4:4+n])
}

func (f *inflater) useFixedCodes() bool {
	var lengths [literalSymbols + distanceSymbols]byte
	for i := range lengths {
		switch {
		case i >= literalSymbols:
			lengths[i] = 5
		case i < 144 || i >= 280:
			lengths[i] = 8
		case i < endOfBlock:
			lengths[i] = 9
		default:
			lengths[i] = 7
		}
	}
	return f.literals.build(lengths[:literalSymbols], literalEntries[:]) && f.distances.build(lengths[literalSymbols:], distanceEntries[:])
}

// readCodes reads the codes at the start of a dynamic block.
func (f *inflater) readCodes() bool {
	literals, distances, headerCodes := f.take(5)+257, f.take(5)+1, f.take(4)+4
	order := [...]byte{16, 17, 18, 0, 8, 7, 9, 6, 10, 5, 11, 4, 12, 3, 13, 2, 14, 1, 15}
	var header [len(order)]byte
	for _, symbol := range order[:headerCodes] {
		header[symbol] = byte(f.take(3))
	}
	if literals > 286 || distances > 30 || !f.literals.build(header[:], literalEntries[:]) {
		return false
	}
	var all [literalSymbols + distanceSymbols]byte
	lengths := all[:literals+distances]
	for i := 0; i < len(lengths); {
		f.refill()
		e := f.literals.table[f.bits&tableMask] // these codes have at most 7 bits
		f.take(e.codeBits())
		length, repeat := byte(e.value()), 1
		switch {
		case length == 16 && i == 0:
			return false
		case length == 16:
			length, repeat = lengths[i-1], 3+f.take(2)
		case length == 17:
			length, repeat = 0, 3+f.take(3)
		case length == 18:
			length, repeat = 0, 11+f.take(7)
		}
		if repeat > len(lengths)-i {
			return false
		}
		for end := i + repeat; i < end; i++ {
			lengths[i] = length
		}
	}
	return f.literals.build(lengths[:literals], literalEntries[:]) && f.distances.build(lengths[literals:], distanceEntries[:])
}

// compressedBlock decodes a block to dst[out:], and returns its end or −1. The reader's
// state is in local variables, so that it stays in registers.
func (f *inflater) compressedBlock(dst []byte, out int) int {
	pos, in, n := f.pos, f.bits, f.n
	for out <= len(dst)-copySlack {
		// A match takes at most 48 bits, and three literals from the table take fewer.
		if pos+8 <= len(f.src) {
			in |= binary.LittleEndian.Uint64(f.src[pos:pos+8]) << (n & 63)
			pos += int(63-n) >> 3
			n |= 56
		} else {
			f.pos, f.bits, f.n = pos, in, n
			f.refill()
			pos, in, n = f.pos, f.bits, f.n
		}
		e := f.literals.table[in&tableMask]
		if e&isLiteral != 0 {
			for range 3 {
				dst[out] = byte(e.value())
				out, in, n = out+1, in>>e.codeBits(), n-e.codeBits()
				if e = f.literals.table[in&tableMask]; e&isLiteral == 0 {
					break
				}
			}
			continue
		}
		if e == 0 {
			e = f.literals.decodeLong(in)
		}
		in, n = in>>e.codeBits(), n-e.codeBits()
		if e&isMatch == 0 {
			if e&isLiteral != 0 {
				dst[out] = byte(e.value())
				out++
				continue
			}
			if e&isEnd == 0 {
				return -1
			}
			f.pos, f.bits, f.n = pos, in, n
			return out
		}
		length := e.value() + int(in&(1<<e.extraBits()-1))
		in, n = in>>e.extraBits(), n-e.extraBits()

		if e = f.distances.table[in&tableMask]; e == 0 {
			e = f.distances.decodeLong(in)
		}
		in >>= e.codeBits()
		distance := e.value() + int(in&(1<<e.extraBits()-1))
		in, n = in>>e.extraBits(), n-e.codeBits()-e.extraBits()
		end := out + length
		if e&isMatch == 0 || distance > out || end > len(dst)-copySlack {
			return -1
		}
		if distance < 16 {
			copyOverlapping(dst[out-distance:end], distance)
			out = end
			continue
		}
		for ; out < end; out += 32 {
			to, from := (*[32]byte)(dst[out:out+32]), (*[32]byte)(dst[out-distance:out-distance+32])
			*(*[16]byte)(to[:]) = [16]byte(from[:])
			*(*[16]byte)(to[16:]) = [16]byte(from[16:])
		}
		out = end
	}
	return -1
}

// copyOverlapping fills p by repeating its first n bytes.
func copyOverlapping(p []byte, n int) {
	for n < len(p) {
		n += copy(p[n:], p[:n])
	}
}

// codeEntry is what a code stands for:
//
//	bits 0–5    the length of the code
//	bits 6–11   the number of extra bits, which are added to the value
//	bits 12–14  its kind; none for a symbol that must not occur
//	bits 16–31  the literal, or the base of a length or distance
type codeEntry uint32

const (
	isLiteral codeEntry = 1 << (12 + iota)
	isMatch
	isEnd
)

func (e codeEntry) codeBits() uint  { return uint(e & 63) }
func (e codeEntry) extraBits() uint { return uint(e >> 6 & 63) }
func (e codeEntry) value() int      { return int(e >> 16) }

// literalEntries and distanceEntries are the entries of the symbols, without a code length.
var literalEntries, distanceEntries = symbolEntries()

func symbolEntries() (literals [literalSymbols]codeEntry, distances [distanceSymbols]codeEntry) {
	for i := range codeEntry(endOfBlock) {
		literals[i] = isLiteral | i<<16
	}
	literals[endOfBlock] = isEnd
	matches := func(entries []codeEntry, base, group int) {
		for i := range entries {
			extra := max(i/group-1, 0)
			entries[i] = isMatch | codeEntry(base<<16|extra<<6)
			base += 1 << extra
		}
	}
	matches(literals[257:285], 3, 4)
	literals[285] = isMatch | 258<<16
	matches(distances[:30], 1, 2)
	return literals, distances
}

const (
	tableBits = 10
	tableMask = 1<<tableBits - 1
)

// huffman decodes a canonical prefix code.
type huffman struct {
	// table has the entry for each value of the next bits, or 0 if the code is longer.
	table [1 << tableBits]codeEntry
	// counts are the numbers of codes by length, and sorted has the entries in code order.
	counts [maxCodeBits + 1]int
	sorted [literalSymbols]codeEntry
}

// build makes the code with these lengths per symbol, and reports whether it is complete.
func (h *huffman) build(lengths []byte, entries []codeEntry) bool {
	clear(h.counts[:])
	for _, n := range lengths {
		h.counts[n]++
	}
	var next [maxCodeBits + 2]int
	space := 0
	for n := 1; n <= maxCodeBits; n++ {
		next[n+1] = next[n] + h.counts[n]
		space += h.counts[n] << (maxCodeBits - n)
	}
	if space != 1<<maxCodeBits {
		return false
	}
	for symbol, n := range lengths {
		if n > 0 {
			h.sorted[next[n]] = entries[symbol] | codeEntry(n)
			next[n]++
		}
	}
	// The table doubles with each length, which repeats the entries of shorter codes.
	h.table[0] = 0
	sorted, code := h.sorted[:], uint16(0)
	for n := 1; n <= tableBits; n++ {
		copy(h.table[1<<(n-1):], h.table[:1<<(n-1)])
		for _, e := range sorted[:h.counts[n]] {
			h.table[bits.Reverse16(code)>>(16-n)] = e
			code++
		}
		sorted, code = sorted[h.counts[n]:], code<<1
	}
	return true
}

// decodeLong decodes bit by bit. Every sequence of bits starts with a code.
func (h *huffman) decodeLong(in uint64) codeEntry {
	code, first := 0, 0
	for n := 1; ; n++ {
		code, in = code<<1|int(in&1), in>>1
		if code < h.counts[n] {
			return h.sorted[first+code]
		}
		code, first = code-h.counts[n], first+h.counts[n]
	}
}
