package cleaner

import (
	"fmt"
	"hash/maphash"
	"math"
	"unsafe"

	"github.com/klamm/klamm/internal/base/system"
	"github.com/klamm/klamm/protocol/batch"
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

	queue   [lookahead]record
	touched uint32 // keeps the compiler from dropping the loads that fill the cache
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
	memory, err := system.MapMemory(n * int(slotBytes))
	if err != nil {
		return nil, fmt.Errorf("allocate an offset map of %d bytes: %w", n*int(slotBytes), err)
	}
	adviseHugePages(memory)
	return &offsetMap{
		memory: memory, slots: unsafe.Slice((*slot)(unsafe.Pointer(&memory[0])), n),
		seeds: [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()},
		limit: min(max(int(float64(n)*loadFactor), 1), n-1),
	}, nil
}

func (m *offsetMap) close() {
	m.slots = nil
	system.UnmapMemory(m.memory)
}

// record is a record with its key hashed.
type record struct {
	offset            int64
	high              uint64
	low               uint32
	home              uint32 // the first slot to try
	hasKey, tombstone bool
}

// lookahead is how many slots are fetched from memory at a time. Nearly every lookup misses
// the processor's caches, and misses in a tight loop overlap.
const lookahead = 64

// scan calls visit for each record of a batch, in order, with its slot in the cache.
func (m *offsetMap) scan(filter *batch.Filter, b batch.Batch, visit func(*record)) error {
	n := 0
	drain := func() {
		sum := m.touched
		for i := range m.queue[:n] {
			sum += m.slots[m.queue[i].home].offset + m.slots[min(int(m.queue[i].home)+2, len(m.slots)-1)].offset
		}
		m.touched = sum
		for i := range m.queue[:n] {
			visit(&m.queue[i])
		}
		n = 0
	}
	defer drain()
	return filter.Scan(b, func(in batch.KeyedRecord) {
		key := in.Identity()
		r, second := &m.queue[n], maphash.Bytes(m.seeds[1], key)
		r.high, r.low, r.home = maphash.Bytes(m.seeds[0], key), uint32(second), uint32((second>>32)*uint64(len(m.slots))>>32)
		r.offset, r.hasKey, r.tombstone = in.Offset, in.Key != nil, in.Tombstone
		if n++; n == lookahead {
			drain()
		}
	})
}

// find returns the slot of a record's key, or the empty one where it belongs.
func (m *offsetMap) find(r *record) *slot {
	for i := int(r.home); ; {
		if s := &m.slots[i]; s.offset == 0 || (s.high == r.high && s.low == r.low) {
			return s
		}
		if i++; i == len(m.slots) {
			i = 0
		}
	}
}

// put adds a record that follows all earlier ones. It returns false if the map is full.
func (m *offsetMap) put(r *record) bool {
	if m.used == 0 {
		m.base = r.offset - 1
	}
	s := m.find(r)
	if r.offset-m.base > math.MaxUint32 || (s.offset == 0 && m.used == m.limit) {
		return false
	}
	if s.offset == 0 {
		m.used++
	}
	*s = slot{r.high, r.low, uint32(r.offset - m.base)}
	return true
}

// supersedes reports whether the map has a later record with the same key.
func (m *offsetMap) supersedes(r *record) bool {
	s := m.find(r)
	return s.offset != 0 && m.base+int64(s.offset) > r.offset
}
