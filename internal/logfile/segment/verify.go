package segment

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"

	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/protocol/batch"
	"github.com/klamm/klamm/storage/vfs"
)

// ErrSparse marks an offset index that ends early. It only makes reads slower, and is also
// the result of a lowered index.interval.bytes.
var ErrSparse = errors.New("reads there are slow")

// Check describes a segment to Verify.
type Check struct {
	// FS is where the index files are read. If it is nil, only the batches are checked.
	FS        vfs.FS
	Dir       string
	File      io.ReaderAt // N.log
	Base, End int64       // offsets; End is the next segment's base
	Size      int64
	// IndexInterval is index.interval.bytes, or 0 to accept an offset index of any density.
	IndexInterval int32

	// The rest is optional. An error from a callback ends the check, and a *Damage from
	// Visit is reported like any other.

	// Progress is called with the size of each read of N.log, at most ScanSize, before it.
	Progress func(bytes int) error
	// Visit gets each valid batch. It may be only the header, unless it is a control batch.
	Visit func(b batch.Batch, position int64) error
	// Audit carries the open transactions over from the previous segment.
	Audit *producer.Audit
}

// Report is the result of Verify.
type Report struct {
	// Damage is the first invalid batch, or nil. Indexes are not judged if there is one.
	Damage *Damage
	// Next is the offset after the last valid batch, or the base offset.
	Next int64
	// Indexes lists the index files that are missing or contradict the batches.
	Indexes []IndexFault
}

// IndexFault is what is wrong with one index file.
type IndexFault struct {
	Path string
	Err  error
}

// Verify checks the framing, CRC and offsets of each batch, and compares the indexes with the
// batches. It accepts any correct index, not only the one that klamm would write. An error
// is from I/O or a callback.
func Verify(c Check) (Report, error) {
	x := indexCheck{base: c.Base, audit: cmp.Or(c.Audit, new(producer.Audit)), maxTimestamp: NoTimestamp, indexedTimestamp: NoTimestamp}
	if c.FS != nil {
		if err := x.read(c); err != nil {
			return Report{}, err
		}
	}
	seen := Segment{Base: c.Base, Next: c.Base}
	err := seen.extend(meteredFile{c.File, c.Progress}, c.Dir, c.Size, c.End, func(b batch.Batch) error {
		x.add(b, seen.Size, seen.Next)
		if c.Visit == nil {
			return nil
		}
		return c.Visit(b, seen.Size)
	})
	report := Report{Next: seen.Next}
	if errors.As(err, &report.Damage) {
		return report, nil
	}
	faults := x.finish(c, seen.Next)
	if err == nil && c.FS != nil {
		report.Indexes = faults
	}
	return report, err
}

// extend verifies and visits the batches from s.Size to size, whose offsets must be below
// end. It advances s.Size and s.Next after each.
func (s *Segment) extend(file io.ReaderAt, dir string, size, end int64, visit func(batch.Batch) error) error {
	buf := ScanBuffers.Get().(*[ScanSize]byte)
	defer ScanBuffers.Put(buf)
	walk := Scanner{File: file, Dir: dir, Base: s.Base, Position: s.Size, End: size, CheckCRC: true, Buffer: buf[:0]}
	for walk.Position < size {
		b, err := walk.Next()
		if err == nil {
			err = s.CheckOffsets(b, &walk, end)
		}
		if err == nil {
			b, err = walk.withMarker(b)
		}
		if err == nil {
			err = visit(b)
		}
		if err != nil {
			return err
		}
		s.Size, s.Next = walk.Position, b.NextOffset()
	}
	return nil
}

type meteredFile struct {
	file     io.ReaderAt
	progress func(int) error
}

func (m meteredFile) ReadAt(p []byte, at int64) (int, error) {
	for n := len(p); n > 0 && m.progress != nil; n -= ScanSize {
		if err := m.progress(min(n, ScanSize)); err != nil {
			return 0, err
		}
	}
	return m.file.ReadAt(p, at)
}

// indexFile is an index under comparison.
type indexFile struct {
	IndexFault
	data      []byte
	entrySize int
	at        int // position of the next entry
}

func (f *indexFile) peek() (Entry, bool) {
	if f.Err != nil || f.at == len(f.data) {
		return Entry{}, false
	}
	return DecodeEntry(f.data[f.at:][:f.entrySize]), true
}

// judge moves past the next entry, or records it as the fault.
func (f *indexFile) judge(correct bool) {
	if e, ok := f.peek(); ok && !correct {
		f.Err = fmt.Errorf("byte %d: entry (%d, %d) matches no batch", f.at, e.Key, e.Value)
	} else if ok {
		f.at += f.entrySize
	}
}

// indexCheck compares the three indexes with the batches, in one pass.
type indexCheck struct {
	base                           int64
	offsets, times, txns           indexFile
	audit                          *producer.Audit
	maxTimestamp, indexedTimestamp int64
	lastPosition                   int64
	indexed                        Entry // the last one of the offset index
}

func (x *indexCheck) read(c Check) error {
	x.offsets.entrySize, x.times.entrySize = OffsetEntrySize, TimeEntrySize
	for suffix, f := range map[string]*indexFile{IndexSuffix: &x.offsets, TimeIndexSuffix: &x.times, TxnIndexSuffix: &x.txns} {
		var err error
		f.Path = filepath.Join(c.Dir, FileName(c.Base, suffix))
		switch f.data, err = vfs.ReadFile(c.FS, f.Path); {
		case err != nil && !errors.Is(err, fs.ErrNotExist):
			return err
		case suffix == TxnIndexSuffix:
		case err != nil:
			f.Err = fs.ErrNotExist
		default:
			f.Err = CheckIndex(f.data, f.entrySize, c.Size)
		}
	}
	return nil
}

// add takes a batch. previousEnd is the offset after the batch before it.
func (x *indexCheck) add(b batch.Batch, position, previousEnd int64) {
	// Older versions of Kafka index an append of several batches by its last offset.
	if e, ok := x.offsets.peek(); ok && e.Value <= position {
		x.offsets.judge(e.Value == position && position > 0 && x.base+e.Key >= previousEnd)
		x.indexed = e
	}
	if e, ok := x.times.peek(); ok && x.base+e.Value <= b.LastOffset() {
		x.times.judge(e.Key == b.MaxTimestamp() && e.Key > x.maxTimestamp && x.base+e.Value >= previousEnd)
		x.indexedTimestamp = e.Key
	}
	x.maxTimestamp, x.lastPosition = max(x.maxTimestamp, b.MaxTimestamp()), position
	x.audit.Add(b)
}

func (x *indexCheck) finish(c Check, next int64) (faults []IndexFault) {
	x.offsets.judge(false)
	x.times.judge(false)
	switch unindexed := x.lastPosition - x.indexed.Value; {
	case x.offsets.Err != nil:
	case x.offsets.at > 0 && x.base+x.indexed.Key >= next:
		x.offsets.Err = fmt.Errorf("the last entry has offset %d, but the segment ends before it", x.base+x.indexed.Key)
	case c.IndexInterval > 0 && unindexed > 2*int64(c.IndexInterval):
		x.offsets.Err = fmt.Errorf("no entry for the last %d bytes of the segment: %w", unindexed, ErrSparse)
	}
	if x.times.Err == nil && x.indexedTimestamp != x.maxTimestamp {
		x.times.Err = fmt.Errorf("no entry for the segment's largest timestamp, %d", x.maxTimestamp)
	}
	var aborted []producer.AbortedTxn
	aborted, x.txns.Err = producer.ParseAbortedIn(x.txns.data, x.base, next)
	if wrong := x.audit.Compare(aborted, next); wrong != nil && x.txns.Err == nil {
		x.txns.Err = wrong
	}
	for _, f := range []indexFile{x.offsets, x.times, x.txns} {
		if f.Err != nil {
			faults = append(faults, f.IndexFault)
		}
	}
	return faults
}
