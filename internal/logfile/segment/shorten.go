package segment

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"
	"sort"

	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/storage/vfs"
)

// This file prepares a segment's indexes for appends at an offset, from a few entries of their files.
// An error that matches ErrWrongIndex means that the indexes must be rebuilt from the batches.

// LoadIndexes takes over the whole index files of a segment whose Size is known.
func (s *Segment) LoadIndexes(fsys vfs.FS, dir string) error {
	return s.ResumeIndexes(fsys, dir, wholeFile, wholeFile)
}

// wholeFile is the limit that keeps all entries, and so tolerates no invalid ones at the end.
const wholeFile = math.MaxInt64

// ResumeIndexes takes over the entries of the index files that are below an offset, and the aborted
// transactions whose markers are below another. A crash may have left anything after them.
func (s *Segment) ResumeIndexes(fsys vfs.FS, dir string, below, markersBelow int64) error {
	s.Offsets.OnDisk, s.Times.OnDisk = true, true
	return s.shorten(fsys, dir, below, markersBelow)
}

// TruncateIndexes keeps the entries below an offset. The files stay as they are until the next tails
// replace their ends.
func (s *Segment) TruncateIndexes(fsys vfs.FS, dir string, offset int64) error {
	return s.shorten(fsys, dir, offset, offset)
}

func (s *Segment) shorten(fsys vfs.FS, dir string, below, markersBelow int64) error {
	if err := s.shortenIndex(fsys, dir, &s.Offsets, below); err != nil {
		return err
	}
	if err := s.shortenIndex(fsys, dir, &s.Times, below); err != nil {
		return err
	}
	return s.shortenAborted(fsys, dir, markersBelow)
}

func (s *Segment) shortenIndex(fsys vfs.FS, dir string, x *Index, below int64) error {
	suffix, offsets := IndexSuffix, ByKey
	if x == &s.Times {
		suffix, offsets = TimeIndexSuffix, ByValue
	}
	isBelow := func(entry []byte) bool { return s.Base+DecodeEntry(entry).At(offsets) < below }
	onHeap := sort.Search(len(x.Heap)/x.EntrySize, func(i int) bool { return !isBelow(x.Heap[i*x.EntrySize:][:x.EntrySize]) })
	if onHeap > 0 || !x.NeedsFile() {
		x.Entries = x.firstOnHeap() + onHeap
		x.Stored = min(x.Stored, x.Entries)
		x.Heap = slices.Clip(x.Heap[:onHeap*x.EntrySize]) // lookups in progress hold the array
		return nil
	}
	search := prefixSearch{entrySize: x.EntrySize}
	if !x.OnDisk {
		search.stored = x.firstOnHeap()
	}
	if below != wholeFile {
		search.keeps = func(entry []byte) bool { return DecodeEntry(entry) != Entry{} && isBelow(entry) }
	}
	n, last, err := s.findPrefix(fsys, dir, suffix, search)
	if err != nil {
		return err
	}
	if err := CheckIndex(last, x.EntrySize, s.Size); err != nil {
		return s.wrongIndex(suffix, err)
	}
	x.Close()
	*x = Index{EntrySize: x.EntrySize, Entries: n, Stored: n, Heap: last}
	s.Loaded = true
	return nil
}

func (s *Segment) shortenAborted(fsys vfs.FS, dir string, below int64) error {
	onHeap := sort.Search(len(s.Aborted), func(i int) bool { return s.Aborted[i].LastOffset >= below })
	s.Aborted = slices.Clip(s.Aborted[:onHeap])
	if !s.HasTxnIndex || (s.TxnIndexEnd > 0 && s.TxnIndexEnd <= below) {
		return nil
	}
	search := prefixSearch{entrySize: producer.TxnEntrySize, stored: int(s.TxnIndexSize / producer.TxnEntrySize)}
	if below != wholeFile {
		search.keeps = func(entry []byte) bool {
			_, err := producer.ParseAbortedIn(entry, s.Base, below)
			return err == nil
		}
	}
	n, last, err := s.findPrefix(fsys, dir, TxnIndexSuffix, search)
	if err != nil {
		return err
	}
	txns, err := producer.ParseAbortedIn(last, s.Base, below)
	if err != nil {
		return s.wrongIndex(TxnIndexSuffix, err)
	}
	s.HasTxnIndex, s.TxnIndexSize, s.TxnIndexEnd = n > 0, int64(n)*producer.TxnEntrySize, 0
	if n > 0 {
		s.TxnIndexEnd = txns[len(txns)-1].LastOffset + 1
	}
	return nil
}

// prefixSearch selects the first entries of an index file.
type prefixSearch struct {
	entrySize int
	// stored is the number of entries to consider, or 0 for all that the file has.
	stored int
	// keeps is true up to some entry, and false after it. If it is nil, all entries are kept.
	keeps func(entry []byte) bool
}

// findPrefix returns the number of selected entries, and the last few of them.
func (s *Segment) findPrefix(fsys vfs.FS, dir, suffix string, q prefixSearch) (n int, last []byte, _ error) {
	f, err := s.OpenIndex(fsys, dir, suffix)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil, s.wrongIndex(suffix, ErrIndexLost)
	}
	if err != nil {
		return 0, nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return 0, nil, err
	}
	if q.keeps == nil && size%int64(q.entrySize) != 0 {
		return 0, nil, s.wrongIndex(suffix, fmt.Errorf("size %d is not a multiple of the entry size %d", size, q.entrySize))
	}
	var readErr error
	read := func(from, to int) []byte {
		p := make([]byte, (to-from)*q.entrySize)
		if got, err := f.ReadAt(p, int64(from*q.entrySize)); got < len(p) {
			readErr = cmp.Or(readErr, err)
		}
		return p
	}
	n = cmp.Or(q.stored, int(size)/q.entrySize)
	// Usually all entries stay, and a search would read many pages of a cold file.
	if q.keeps != nil && n > 0 && !q.keeps(read(n-1, n)) {
		n = sort.Search(n-1, func(i int) bool { return !q.keeps(read(i, i+1)) })
	}
	last = read(max(n-keptEntries, 0), n)
	if isGone(readErr) {
		return 0, nil, s.wrongIndex(suffix, ErrIndexLost)
	}
	return n, last, readErr
}

func (s *Segment) wrongIndex(suffix string, reason error) error {
	return fmt.Errorf("%s: %w: %w", FileName(s.Base, suffix), ErrWrongIndex, reason)
}
