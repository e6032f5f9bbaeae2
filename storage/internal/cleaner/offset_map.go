package cleaner

import (
	"fmt"
	"hash/maphash"
	"math"
	"unsafe"

	"golang.org/x/sys/unix"
)

// offsetMap maps keys to their last offset, in a hash table with linear probing. Like
// Kafka's it stores a hash in place of the key. The seeds are random, so clients cannot
// choose colliding keys.
type offsetMap struct {
	// memory is outside the Go heap: it does not raise the garbage collector's target,
	// and close returns it to the system at once.
	memory []byte
	slots  []slot
	seeds  [2]maphash.Seed
	used   int
	limit  int   // of used; at least one slot stays empty
	base   int64 // the offset before the first one
}

// slot holds 96 bits of a key's hash. Another 32 choose its place.
type slot struct {
	high   uint64
	low    uint32
	offset uint32 // from base; 0 in an empty slot
}

const slotBytes = int64(unsafe.Sizeof(slot{}))

// newOffsetMap returns a map for a number of keys, or for as many as fit in maxBytes.
func newOffsetMap(keys, maxBytes int64, loadFactor float64) (*offsetMap, error) {
	n := max(2, int(min(2*float64(keys)/loadFactor, float64(maxBytes/slotBytes), math.MaxInt32)))
	memory, err := unix.Mmap(-1, 0, n*int(slotBytes), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return nil, fmt.Errorf("allocate an offset map of %d bytes: %w", n*int(slotBytes), err)
	}
	_ = unix.Madvise(memory, unix.MADV_HUGEPAGE) // only saves TLB misses
	return &offsetMap{
		memory: memory, slots: unsafe.Slice((*slot)(unsafe.Pointer(&memory[0])), n),
		seeds: [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()},
		limit: min(max(int(float64(n)*loadFactor), 1), n-1),
	}, nil
}

func (m *offsetMap) close() {
	m.slots = nil
	_ = unix.Munmap(m.memory) // fails only for a range that is not mapped
}

// find returns the key's slot, or the empty one where it belongs, and the key's hash.
func (m *offsetMap) find(key []byte) (*slot, slot) {
	second := maphash.Bytes(m.seeds[1], key)
	hash := slot{high: maphash.Bytes(m.seeds[0], key), low: uint32(second)}
	for i := int((second >> 32) * uint64(len(m.slots)) >> 32); ; {
		if s := &m.slots[i]; s.offset == 0 || s.high == hash.high && s.low == hash.low {
			return s, hash
		}
		if i++; i == len(m.slots) {
			i = 0
		}
	}
}

// put records an offset above all earlier ones. It returns false if the map is full.
func (m *offsetMap) put(key []byte, offset int64) bool {
	if m.used == 0 {
		m.base = offset - 1
	}
	s, entry := m.find(key)
	if offset-m.base > math.MaxUint32 || s.offset == 0 && m.used == m.limit {
		return false
	}
	if s.offset == 0 {
		m.used++
	}
	entry.offset = uint32(offset - m.base)
	*s = entry
	return true
}

// supersedes reports whether the key has a record after the offset.
func (m *offsetMap) supersedes(key []byte, offset int64) bool {
	s, _ := m.find(key)
	return s.offset != 0 && m.base+int64(s.offset) > offset
}
