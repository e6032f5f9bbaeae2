package segment

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"

	"github.com/klamm/klamm/internal/base/reuse"
	"github.com/klamm/klamm/internal/logfile/filecache"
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

// Index is one index of one segment: a file, and the newest entries on the heap. The two overlap,
// so that appends and reads at the end of a log need no file. Guarded by Log.mu.
type Index struct {
	EntrySize int
	Entries   int
	Heap      []byte // the last entries, in the file's form
	// Stored is the number of valid entries at the start of the file.
	Stored int
	// OnDisk is set if the segment is closed and sealed. The file's size then gives Entries.
	OnDisk bool
	File   *Handle // opened at the first lookup that may need it
}

// NeedsFile reports whether some entries are not on the heap.
func (x *Index) NeedsFile() bool { return x.OnDisk || x.firstOnHeap() > 0 }

func (x *Index) firstOnHeap() int { return x.Entries - len(x.Heap)/x.EntrySize }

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

// Last returns the last entry of an index that is not OnDisk.
func (x *Index) Last() (Entry, bool) {
	if len(x.Heap) == 0 {
		return Entry{}, false
	}
	return DecodeEntry(x.Heap[len(x.Heap)-x.EntrySize:]), true
}

// Use attaches an open index file. One of an invalid size counts as empty, so reads scan
// the segment.
func (x *Index) Use(h *Handle) error {
	x.File = h
	if !x.OnDisk {
		return nil
	}
	x.Entries = 0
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
	if e, ok := floorIn(v.Heap, v.EntrySize, c, key); ok || v.File == nil {
		return e, ok, nil
	}
	page := PageBuffers.Get().(*[PageSize]byte)
	defer PageBuffers.Put(page)
	// Entries before lo are at most key, those from hi on are above it.
	lo, hi := 0, v.Entries-len(v.Heap)/v.EntrySize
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

// read reads entries. Those that were cut off or removed since the file was opened read as zeros,
// which callers reject like any other wrong entry.
func (v View) read(p []byte, first int) error {
	n, err := v.File.ReadAt(p, int64(first*v.EntrySize))
	clear(p[n:])
	if isGone(err) {
		return nil
	}
	return err
}

// isGone reports whether a read has failed because the file was shortened or removed.
func isGone(err error) bool {
	return err == io.EOF || errors.Is(err, fs.ErrNotExist) || errors.Is(err, filecache.ErrRemoved)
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
		if e.Key <= previous.Key || e.Value < 0 || e.Value < previous.Value || (entrySize == OffsetEntrySize && (e.Value == previous.Value || e.Value >= logSize)) {
			return fmt.Errorf("byte %d: entry (%d, %d) after (%d, %d) in a log of %d bytes",
				at, e.Key, e.Value, previous.Key, previous.Value, logSize)
		}
		previous = e
	}
	return nil
}
