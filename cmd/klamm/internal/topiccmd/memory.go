package topiccmd

import (
	"cmp"
	"math"
	"runtime/debug"
)

// produceMemory is the value of --max-memory in bytes, or zero for the default.
type produceMemory int64

const defaultProduceMemory produceMemory = 256 << 20

func (m produceMemory) sixteenths(count int64) int64 {
	return int64(cmp.Or(m, defaultProduceMemory)) / 16 * count
}

// jsonBytes limits a record of --input json, which is in memory up to four times. The default holds
// the base64 of the largest record that consume prints by default.
func (m produceMemory) jsonBytes() int64 { return m.sixteenths(3) }

// encodingBytes limits the values that are built to encode a key or a value.
func (m produceMemory) encodingBytes() int { return int(min(m.sixteenths(6), math.MaxInt)) }

// heapBytes leaves room for the program's code, and for one allocation beyond the collector's goal.
func (m produceMemory) heapBytes() int64 { return m.sixteenths(10) }

func consumeHeapBytes(readLimit int) int64 { return 64<<20 + 3*int64(max(readLimit, 32<<20)) }

// limitHeap makes the collector run before large records double the heap, unless GOMEMLIMIT is set.
func limitHeap(size int64) (restore func()) {
	previous := debug.SetMemoryLimit(-1)
	if previous == math.MaxInt64 {
		debug.SetMemoryLimit(size)
	}
	return func() { debug.SetMemoryLimit(previous) }
}
