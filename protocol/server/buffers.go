package server

import (
	"math/bits"

	"github.com/klamm/klamm/internal/base/reuse"
)

// Buffers are pooled in classes of 4 KiB, 16 KiB, … 1 MiB, each with room for
// what a request says around its records: producers fill their batches to a
// power of two, 1 MiB at most by default, and a frame that is a few bytes larger
// should not cost a buffer of four times the size, or one that is not pooled.
// Larger ones are left to the garbage collector: a pool would keep the rare
// giant for ever.
const (
	headroom = 1 << 10
	classes  = 5
	// claimedClass is that of the buffer which a claimed length alone can have.
	claimedClass = 1

	minPooled = 4<<10 + headroom
	maxPooled = 4<<10<<(2*(classes-1)) + headroom
)

var pools [classes]reuse.Pool

// class returns the smallest class that holds n bytes.
func class(n int) int {
	if n <= minPooled {
		return 0
	}
	return (bits.Len(uint(n-headroom-1)) - 12 + 1) / 2
}

func classSize(c int) int { return 4<<10<<(2*c) + headroom }

// getBuffer returns a buffer of length n. Above maxPooled it is freshly made.
func getBuffer(n int) *[]byte {
	c := class(n)
	if c >= classes {
		b := make([]byte, n)
		return &b
	}
	if b, ok := pools[c].Get().(*[]byte); ok {
		*b = (*b)[:n]
		return b
	}
	b := make([]byte, n, classSize(c))
	return &b
}

// putBuffer gives a buffer back. It may have grown by append; whatever is not
// at least of the smallest class, or larger than the largest, is dropped.
func putBuffer(b *[]byte) {
	n := cap(*b)
	if n < minPooled || n > maxPooled {
		return
	}
	c := class(n)
	if classSize(c) > n {
		c--
	}
	pools[c].Put(b)
}
