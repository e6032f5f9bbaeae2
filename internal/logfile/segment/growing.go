package segment

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/storage/vfs"
)

// OpenSuffix follows the suffix of an index file while its segment is not sealed. Earlier releases
// take N.index as proof that the segment was synced. They and Kafka remove a file that ends with
// DeletedSuffix when they start, so none can become stale under them.
const OpenSuffix = ".open" + DeletedSuffix

// IndexSuffixes are in the order of writing. N.index comes last, because it marks a segment as sealed.
var IndexSuffixes = [...]string{TxnIndexSuffix, TimeIndexSuffix, IndexSuffix}

// IsOpenIndex reports whether a file is an index of a segment that is not sealed.
func IsOpenIndex(name string) bool { return strings.HasSuffix(name, OpenSuffix) }

// keptEntries is how many stored entries stay on the heap, for the readers near the end of a log.
const keptEntries = 16

// ErrIndexLost means that an open index file lacks entries that were stored in it.
var ErrIndexLost = errors.New("the file was removed or shortened")

// Tails are the entries that a segment's index files lack. They can be written without the log's lock.
type Tails struct {
	Base                    int64
	aborted, times, offsets tail
	// Synced, if set, is called whenever the content of one file has become durable.
	Synced func()
}

// tail is the content of an index file from a position on.
type tail struct {
	position int64
	data     []byte
}

func (t tail) end() int64 { return t.position + int64(len(t.data)) }

func (x *Index) tail() tail {
	return tail{int64(x.Stored * x.EntrySize), x.Heap[(x.Stored-x.firstOnHeap())*x.EntrySize:]}
}

func (s *Segment) abortedTail() tail {
	return tail{s.TxnIndexSize, producer.AppendAborted(nil, s.Aborted)}
}

// Tails returns the tails of a segment whose indexes are not OnDisk.
func (s *Segment) Tails() Tails {
	return Tails{Base: s.Base, aborted: s.abortedTail(), times: s.Times.tail(), offsets: s.Offsets.tail()}
}

// TailBytes returns the size that Tails would have.
func (s *Segment) TailBytes() int {
	return len(s.Aborted)*producer.TxnEntrySize + len(s.Times.tail().data) + len(s.Offsets.tail().data)
}

// Size returns the number of bytes to write.
func (t Tails) Size() int { return len(t.aborted.data) + len(t.times.data) + len(t.offsets.data) }

// CreatesTxnIndex reports whether Append has the first entries of the transaction index.
func (t Tails) CreatesTxnIndex() bool { return t.aborted.position == 0 && len(t.aborted.data) > 0 }

// Append completes and syncs the open index files. The caller syncs the directory, and then calls
// Segment.MarkStored. After an error it can try again.
func (t Tails) Append(fsys vfs.FS, dir string) error {
	return t.updateFiles(fsys, dir, OpenSuffix, func(part tail, path string) error {
		err := part.write(fsys, path)
		if err == nil && t.Synced != nil {
			t.Synced()
		}
		return err
	})
}

// Seal is Append, and gives the files Kafka's names. The caller syncs the directory, and then calls
// Segment.MarkSealed.
func (t Tails) Seal(fsys vfs.FS, dir string) error {
	if err := t.Append(fsys, dir); err != nil {
		return err
	}
	return t.updateFiles(fsys, dir, "", func(_ tail, path string) error {
		err := fsys.Rename(path+OpenSuffix, path)
		if errors.Is(err, fs.ErrNotExist) {
			return ErrIndexLost
		}
		return err
	})
}

// updateFiles calls the callback for each index file whose name has the extra suffix. Only a segment
// with aborts has a transaction index, so that of any other is left from before a truncation, and is removed.
func (t Tails) updateFiles(fsys vfs.FS, dir, extraSuffix string, update func(part tail, path string) error) error {
	for i, part := range [...]tail{t.aborted, t.times, t.offsets} {
		path := filepath.Join(dir, FileName(t.Base, IndexSuffixes[i]+extraSuffix))
		var err error
		if IndexSuffixes[i] == TxnIndexSuffix && part.end() == 0 {
			err = removeIfPresent(fsys, path)
		} else {
			err = update(part, path)
		}
		if err != nil {
			return fmt.Errorf("write %s: %w", path, err)
		}
	}
	return nil
}

// write makes the tail the end of a file. What follows its position is from before a truncation or a crash.
func (t tail) write(fsys vfs.FS, path string) (err error) {
	var f vfs.File
	if t.position == 0 {
		f, err = fsys.Create(path)
	} else {
		f, err = fsys.OpenWrite(path)
	}
	if t.position > 0 && errors.Is(err, fs.ErrNotExist) {
		return ErrIndexLost
	}
	if err != nil {
		return err
	}
	err = cmp.Or(t.writeTo(f), f.Close())
	if err != nil && t.position == 0 {
		_ = fsys.Remove(path) // or the next start does
	}
	return err
}

func (t tail) writeTo(f vfs.File) error {
	size, err := f.Size()
	switch {
	case err != nil:
		return err
	case size < t.position:
		return ErrIndexLost
	case size > t.position:
		err = f.Truncate(t.position)
	}
	if err == nil && len(t.data) > 0 {
		_, err = f.WriteAt(t.data, t.position)
	}
	// An empty file has no bytes to lose. Any other is synced even without new entries, because a
	// process that was killed may have shortened it.
	if err != nil || t.end() == 0 {
		return err
	}
	return f.Sync()
}

// MarkStored frees the tails, once they are in the files. The segment may have grown meanwhile.
func (s *Segment) MarkStored(t Tails) {
	s.Offsets.markStored(t.offsets)
	s.Times.markStored(t.times)
	s.markAbortedStored(len(t.aborted.data) / producer.TxnEntrySize)
}

func (x *Index) markStored(t tail) {
	x.Stored = int(t.end()) / x.EntrySize
	if freed := x.Stored - keptEntries - x.firstOnHeap(); freed > 0 {
		x.Heap = bytes.Clone(x.Heap[freed*x.EntrySize:])
	}
}

func (s *Segment) markAbortedStored(n int) {
	if n == 0 {
		return
	}
	s.HasTxnIndex, s.TxnIndexEnd = true, s.Aborted[n-1].LastOffset+1
	s.TxnIndexSize += int64(n) * producer.TxnEntrySize
	s.Aborted = append([]producer.AbortedTxn(nil), s.Aborted[n:]...) // a clone of none would keep the array
}

// StoreAborted moves Aborted into the open transaction index.
func (s *Segment) StoreAborted(fsys vfs.FS, dir string) error {
	err := s.abortedTail().write(fsys, filepath.Join(dir, FileName(s.Base, TxnIndexSuffix+OpenSuffix)))
	if err == nil {
		s.markAbortedStored(len(s.Aborted))
	}
	return err
}

// Unseal prepares the index files of a segment that is about to change. Those with stored entries
// get OpenSuffix, and all others are removed. The caller syncs the directory.
func (s *Segment) Unseal(fsys vfs.FS, dir string) error {
	stored := [...]bool{s.HasTxnIndex, s.Times.Stored > 0, s.Offsets.Stored > 0}
	for i, suffix := range slices.Backward(IndexSuffixes[:]) {
		path := filepath.Join(dir, FileName(s.Base, suffix))
		var err error
		if stored[i] && s.Sealed {
			err = fsys.Rename(path, path+OpenSuffix)
		}
		// The next write of the tails notices a file that could not be renamed, and has it rebuilt.
		if err != nil || !stored[i] || !s.Sealed {
			err = removeIfPresent(fsys, path)
		}
		if err == nil && !stored[i] {
			err = removeIfPresent(fsys, path+OpenSuffix)
		}
		if err != nil {
			return err
		}
	}
	s.Sealed, s.Stale = false, false
	return nil
}

// OpenIndex opens one of the index files for reading.
func (s *Segment) OpenIndex(fsys vfs.FS, dir, suffix string) (vfs.File, error) {
	path := filepath.Join(dir, FileName(s.Base, suffix))
	if !s.Sealed {
		f, err := fsys.Open(path + OpenSuffix)
		// Seal may have renamed it a moment ago.
		if s.Stale || !errors.Is(err, fs.ErrNotExist) {
			return f, err
		}
	}
	return fsys.Open(path)
}
