package segment

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"strings"

	"github.com/klamm/klamm/internal/logfile/durable"
	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/storage/vfs"
)

// A cleaned segment replaces others in Kafka's steps, so either broker can finish a swap:
//
//  1. Its files are written as N.*.cleaned. While any of them exists, a start discards all.
//  2. They are renamed to N.*.swap. From then on a start completes the swap.
//  3. The segments that N.log.swap covers are removed.
//  4. The files get their final names, N.log first, so that step 3 is not repeated.
//
// The directory is synced between the steps.

// fileSuffixes are the files that a swap replaces, in the order of renaming.
var fileSuffixes = []string{LogSuffix, TxnIndexSuffix, TimeIndexSuffix, IndexSuffix}

// Swap is the replacement of segments in one directory by the segment at Base.
type Swap struct {
	FS   vfs.FS
	Dir  string
	Base int64
}

func (w Swap) path(suffix string) string { return filepath.Join(w.Dir, FileName(w.Base, suffix)) }

// Create starts the cleaned segment's log file.
func (w Swap) Create() (vfs.File, error) { return w.FS.Create(w.path(LogSuffix + CleanedSuffix)) }

// WriteIndexes completes step 1, once the log file is synced.
func (w Swap) WriteIndexes(s *Segment) error {
	for i, data := range [][]byte{producer.AppendAborted(nil, s.Aborted), s.Times.Heap, s.Offsets.Heap} {
		if suffix := fileSuffixes[1+i]; suffix != TxnIndexSuffix || len(data) > 0 {
			if err := durable.WriteFile(w.FS, w.path(suffix+CleanedSuffix), data); err != nil {
				return err
			}
		}
	}
	return w.FS.SyncDir(w.Dir)
}

// Discard undoes step 1.
func (w Swap) Discard() (err error) {
	for _, suffix := range fileSuffixes {
		path := w.path(suffix + CleanedSuffix)
		err = errors.Join(err, durable.Remove(w.FS, path), durable.Remove(w.FS, path+durable.TempSuffix))
	}
	return err
}

// Commit is step 2.
func (w Swap) Commit() error { return w.rename(fileSuffixes, CleanedSuffix, SwapSuffix) }

// Install is steps 3 and 4, for the base offsets of the old segments. Their log files are
// only renamed, because removing large files takes long. The caller removes the returned paths.
func (w Swap) Install(old []int64) (deleted []string, err error) {
	for _, base := range old {
		path := filepath.Join(w.Dir, FileName(base, LogSuffix))
		if err := w.FS.Rename(path, path+DeletedSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		deleted = append(deleted, path+DeletedSuffix)
		if err := RemoveIndexFiles(w.FS, w.Dir, base); err != nil {
			return nil, err
		}
	}
	if err := w.FS.SyncDir(w.Dir); err != nil {
		return nil, err
	}
	if err := w.rename(fileSuffixes[:1], SwapSuffix, ""); err != nil {
		return nil, err
	}
	return deleted, w.rename(fileSuffixes[1:], SwapSuffix, "")
}

// rename durably changes the last suffix of those files that exist.
func (w Swap) rename(suffixes []string, from, to string) error {
	for _, suffix := range suffixes {
		if _, err := w.FS.Stat(w.path(suffix + from)); errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err := w.FS.Rename(w.path(suffix+from), w.path(suffix+to)); err != nil {
			return err
		}
	}
	return w.FS.SyncDir(w.Dir)
}

// FinishSwaps completes or discards the swaps that a crash has interrupted, removes
// temporary and deleted files, and returns the directory's new entries. Open indexes stay. So do
// producer snapshots, because compaction does not change the state at an offset.
func FinishSwaps(fsys vfs.FS, dir string, entries []vfs.Entry) ([]vfs.Entry, error) {
	incomplete := int64(math.MaxInt64) // Kafka can split a segment into several in one swap
	swaps := map[int64]bool{}
	var garbage []string
	for _, e := range entries {
		base, ok := leadingOffset(e.Name)
		switch suffix := filepath.Ext(e.Name); {
		case e.IsDir, IsOpenIndex(e.Name):
		case suffix == SwapSuffix && ok:
			swaps[base] = true
		case suffix == CleanedSuffix && ok:
			incomplete = min(incomplete, base)
			fallthrough
		case suffix == CleanedSuffix, suffix == durable.TempSuffix, suffix == DeletedSuffix && !strings.Contains(e.Name, ".checkpoint"):
			garbage = append(garbage, filepath.Join(dir, e.Name))
		}
	}
	if len(swaps)+len(garbage) == 0 {
		return entries, nil
	}
	for _, base := range slices.Sorted(maps.Keys(swaps)) {
		deleted, err := Swap{fsys, dir, base}.recover(entries, base < incomplete)
		if err != nil {
			return nil, fmt.Errorf("finish an interrupted compaction: %w", err)
		}
		garbage = append(garbage, deleted...)
	}
	for _, path := range garbage {
		if err := durable.Remove(fsys, path); err != nil {
			return nil, err
		}
	}
	if err := fsys.SyncDir(dir); err != nil {
		return nil, err
	}
	return fsys.ReadDir(dir)
}

// recover completes a committed swap, or discards one that is not.
func (w Swap) recover(entries []vfs.Entry, committed bool) (deleted []string, err error) {
	if !committed {
		if err := w.rename(fileSuffixes, SwapSuffix, CleanedSuffix); err != nil {
			return nil, err
		}
		for _, suffix := range fileSuffixes {
			deleted = append(deleted, w.path(suffix+CleanedSuffix))
		}
		return deleted, nil
	}
	end, err := w.end()
	if err != nil {
		return nil, err
	}
	var old []int64
	for _, e := range entries {
		if base, ok := leadingOffset(e.Name); ok && base >= w.Base && base < end {
			old = append(old, base)
		}
	}
	return w.Install(slices.Compact(old))
}

// leadingOffset returns the base offset that a file name starts with.
func leadingOffset(name string) (int64, bool) {
	return ParseFileName(name[:min(len(name), offsetDigits)], "")
}

// end returns the offset up to which N.log.swap replaces segments: Base if it has its
// final name already.
func (w Swap) end() (int64, error) {
	f, err := w.FS.Open(w.path(LogSuffix + SwapSuffix))
	if errors.Is(err, fs.ErrNotExist) {
		return w.Base, nil
	}
	if err != nil {
		return 0, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return 0, err
	}
	buf := ScanBuffers.Get().(*[ScanSize]byte)
	defer ScanBuffers.Put(buf)
	walk := Scanner{File: f, Dir: w.Dir, Base: w.Base, suffix: LogSuffix + SwapSuffix, End: size, Buffer: buf[:0]}
	for next := w.Base + 1; ; {
		b, err := walk.Next()
		if err == io.EOF {
			return next, nil
		}
		if err != nil {
			return 0, err
		}
		next = b.NextOffset()
	}
}
