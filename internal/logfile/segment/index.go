package segment

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/klamm/klamm/internal/base/reuse"
)

// The sparse indexes of a segment, big-endian:
//
//	N.index      8 bytes: int32 offset − N, int32 position in N.log
//	N.timeindex  12 bytes: int64 timestamp in ms, int32 offset − N
//
// An entry of the offset index names the last offset of a batch and where the
// batch starts. An entry (T, O) of the time index says that T is the largest
// timestamp of all batches up to the one that ends at O. Both columns of both
// only grow.
const (
	OffsetEntrySize = 8
	TimeEntrySize   = 12
)

// Entry is one entry of either index: (offset − N, position) or (timestamp, offset − N).
type Entry struct{ Key, Value int64 }

// Index is one index of one segment. While the segment is active, and until a
// flush has written the file, the entries are on the heap. Then they are read
// from the file, which is opened at the first lookup. Guarded by Log.mu.
type Index struct {
	EntrySize int
	Entries   int
	Heap      []byte  // all entries, in the file's form; meaningless once OnDisk
	OnDisk    bool    // the file holds all entries
	File      *Handle // of the file, once it is used; only if OnDisk
}

// View is what a lookup needs, taken under the lock and used without it.
type View struct {
	EntrySize int
	Entries   int
	Heap      []byte
	File      *Handle
}

// Release ends the use of the view.
func (v View) Release() {
	if v.File != nil {
		v.File.Release()
	}
}

// maxEntries is how many entries a file of the configured size holds.
func (x *Index) maxEntries(configured int32) int { return int(configured) / x.EntrySize }

func (x *Index) appendOffset(relative int32, position int64) {
	x.Heap = binary.BigEndian.AppendUint32(x.Heap, uint32(relative))
	x.Heap = binary.BigEndian.AppendUint32(x.Heap, uint32(int32(position)))
	x.Entries++
}

func (x *Index) appendTime(timestamp int64, relative int32) {
	x.Heap = binary.BigEndian.AppendUint64(x.Heap, uint64(timestamp))
	x.Heap = binary.BigEndian.AppendUint32(x.Heap, uint32(relative))
	x.Entries++
}

// truncate keeps the first n entries. Later appends use a new array, because lookups in
// progress hold the old one.
func (x *Index) truncate(n int) {
	end := n * x.EntrySize
	x.Heap = x.Heap[:end:end]
	x.Entries = n
}

// TruncateAt keeps the entries whose column is at most key.
func (x *Index) TruncateAt(c Column, key int64) {
	n := 0
	for n < x.Entries && DecodeEntry(x.Heap[n*x.EntrySize:(n+1)*x.EntrySize]).At(c) <= key {
		n++
	}
	x.truncate(n)
}

// last returns the last entry of an index on the heap.
func (x *Index) last() (Entry, bool) {
	if x.Entries == 0 {
		return Entry{}, false
	}
	return DecodeEntry(x.Heap[(x.Entries-1)*x.EntrySize : x.Entries*x.EntrySize]), true
}

// Use attaches an open index file. One of an invalid size counts as empty, so reads scan
// the segment.
func (x *Index) Use(h *Handle) error {
	x.File, x.Entries = h, 0
	size, err := h.Size()
	if err != nil {
		return err
	}
	if size%int64(x.EntrySize) != 0 {
		return fmt.Errorf("size %d is not a multiple of the entry size %d", size, x.EntrySize)
	}
	x.Entries = int(size / int64(x.EntrySize))
	return nil
}

// Close releases the file.
func (x *Index) Close() {
	if x.File != nil {
		x.File.Release()
		x.File = nil
	}
}

// DecodeEntry decodes an entry of either index, chosen by the length of p.
func DecodeEntry(p []byte) Entry {
	if len(p) == OffsetEntrySize {
		return Entry{int64(int32(binary.BigEndian.Uint32(p))), int64(int32(binary.BigEndian.Uint32(p[4:])))}
	}
	return Entry{int64(binary.BigEndian.Uint64(p)), int64(int32(binary.BigEndian.Uint32(p[8:])))}
}

// PageBuffers are for reading a piece of an index or a run of batch headers.
var PageBuffers = reuse.Pool{New: func() any { return new([PageSize]byte) }}

// PageSize holds 512 entries of an offset index, and about one index interval
// of log.
const PageSize = 4096

// Column selects the field that a lookup compares.
type Column int

// The columns.
const (
	ByKey   Column = iota // offset, or timestamp
	ByValue               // position, or offset
)

// At returns a column of the entry.
func (e Entry) At(c Column) int64 {
	if c == ByKey {
		return e.Key
	}
	return e.Value
}

// Floor returns the last entry whose column is at most key; false if there is none.
func (v View) Floor(c Column, key int64) (Entry, bool, error) {
	if v.File == nil {
		e, ok := floorIn(v.Heap[:v.Entries*v.EntrySize], v.EntrySize, c, key)
		return e, ok, nil
	}
	page := PageBuffers.Get().(*[PageSize]byte)
	defer PageBuffers.Put(page)
	// Entries before lo are at most key, those from hi on are above it.
	lo, hi := 0, v.Entries
	for (hi-lo)*v.EntrySize > PageSize {
		mid := int(uint(lo+hi) / 2)
		p := page[:v.EntrySize]
		if err := v.read(p, mid); err != nil {
			return Entry{}, false, err
		}
		if DecodeEntry(p).At(c) <= key {
			lo = mid
		} else {
			hi = mid
		}
	}
	p := page[:(hi-lo)*v.EntrySize]
	if err := v.read(p, lo); err != nil {
		return Entry{}, false, err
	}
	e, ok := floorIn(p, v.EntrySize, c, key)
	return e, ok, nil
}

// Claim returns what a time index says about its segment, which ends at an offset.
func (v View) Claim(end int64) (Claim, error) {
	e, ok, err := v.Floor(ByKey, math.MaxInt64)
	if !ok || e.Key <= NoTimestamp {
		e = Entry{Key: NoTimestamp}
	}
	return Claim{Entry: e, End: end}, err
}

// read reads entries. Those that were cut off since the file was opened read as zeros, which
// callers reject like any other wrong entry.
func (v View) read(p []byte, first int) error {
	n, err := v.File.ReadAt(p, int64(first*v.EntrySize))
	clear(p[n:])
	return ignoreEOF(err)
}

// floorIn is Floor for entries in memory.
func floorIn(entries []byte, size int, c Column, key int64) (Entry, bool) {
	lo, hi := 0, len(entries)/size
	for lo < hi {
		mid := int(uint(lo+hi) / 2)
		if DecodeEntry(entries[mid*size:(mid+1)*size]).At(c) <= key {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	if lo == 0 {
		return Entry{}, false
	}
	return DecodeEntry(entries[(lo-1)*size : lo*size]), true
}

// CheckIndex checks the structure of an index file: whole entries, increasing columns and
// positions inside the log. It rejects the preallocated zeros that a killed Kafka leaves.
func CheckIndex(data []byte, entrySize int, logSize int64) error {
	if len(data)%entrySize != 0 {
		return fmt.Errorf("size %d is not a multiple of the entry size %d", len(data), entrySize)
	}
	previous := Entry{-1, -1}
	for at := 0; at < len(data); at += entrySize {
		e := DecodeEntry(data[at : at+entrySize])
		if e.Key <= previous.Key || e.Value < 0 || e.Value < previous.Value || entrySize == OffsetEntrySize && (e.Value == previous.Value || e.Value >= logSize) {
			return fmt.Errorf("byte %d: entry (%d, %d) after (%d, %d) in a log of %d bytes",
				at, e.Key, e.Value, previous.Key, previous.Value, logSize)
		}
		previous = e
	}
	return nil
}
