package batch

import (
	"bytes"
	"encoding/binary"
)

// A block is a series of sequences (lz4_Block_format.md):
//
//	token     byte    the number of literals, and in the low four bits the match length − 4
//	literals          a number of 15 first continues in bytes, up to one that is not 255
//	offset    uint16  of the match; the last sequence ends before it
//	length            the match length continues in the same way
const (
	lz4LongLength = 15
	lz4MinMatch   = 4
	// lz4LastLiterals is the least number of literals after the last match.
	lz4LastLiterals = 5
	// lz4LastMatchMargin is the least distance from the start of the last match to the end of
	// the decoder's buffer.
	lz4LastMatchMargin = 12
)

// lz4BlockEndsWell checks a block that the library has decoded against the rules for the end of
// a block. liblz4, which Kafka's Java client and librdkafka use, enforces them, and the library
// does not. spare is the part of the block maximum that the decoded block leaves unused.
func lz4BlockEndsWell(block []byte, spare int) bool {
	at, match := 0, 0
	length := func(n int) int {
		for more := n == lz4LongLength; more && at < len(block); at++ {
			n, more = n+int(block[at]), block[at] == 255
		}
		return n
	}
	for at < len(block) {
		token := int(block[at])
		at++
		literals := length(token >> 4)
		if at += literals; at >= len(block) {
			return at == len(block) && (match == 0 || (literals >= lz4LastLiterals && match+literals+spare >= lz4LastMatchMargin))
		}
		at += 2
		match = lz4MinMatch + length(token&lz4LongLength)
	}
	return false
}

// lz4MayEndBadly looks only at the end of a block, and so spares most blocks the walk of
// lz4BlockEndsWell. A block breaks the rules only if a match is followed by too few literals.
func lz4MayEndBadly(block, decoded []byte, spare int) bool {
	enough := max(lz4LastLiterals, lz4LastMatchMargin-lz4MinMatch-spare)
	for literals := range min(enough, len(block), len(decoded)) {
		token := len(block) - 1 - literals
		if int(block[token]>>4) == literals && lz4MayEndWithMatch(block[:token], decoded[:len(decoded)-literals]) {
			return true
		}
	}
	return len(decoded) == 0 || lz4MayEndWithMatch(block, decoded)
}

// lz4MayEndWithMatch reports whether the last bytes of sequences can be the offset, and perhaps
// the length, of a match that has produced the last bytes of decoded.
func lz4MayEndWithMatch(sequences, decoded []byte) bool {
	n, match := len(sequences), len(decoded)-lz4MinMatch
	if n < 3 {
		return false
	}
	repeats := func(at int) bool {
		from := match - int(binary.LittleEndian.Uint16(sequences[at:]))
		return from >= 0 && bytes.Equal(decoded[from:from+lz4MinMatch], decoded[match:])
	}
	// The length takes no byte, one byte, or several of which all but the last are 255.
	return repeats(n-2) || repeats(n-3) || sequences[n-2] == 255
}
