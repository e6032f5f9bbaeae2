package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"sort"

	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/vfs"
)

// AbortedTransaction tells a read_committed consumer to skip a producer's records from
// FirstOffset up to the producer's next abort marker.
type AbortedTransaction struct {
	ProducerID  int64
	FirstOffset int64
}

// AbortedTransactions returns the aborted transactions that overlap the offsets from
// up to to (exclusive), in the order of their markers. It returns
// protocol.ErrOffsetOutOfRange if from is below the log start offset. The result applies
// to a Slice that was read earlier only if that is not Outdated afterwards.
func (l *Log) AbortedTransactions(from, to int64) (found []AbortedTransaction, _ error) {
	txns, err := l.abortedBetween(from, to)
	if start := l.LogStartOffset(); err == nil && from < start {
		return nil, protocol.Errorf(protocol.ErrOffsetOutOfRange, "offset %d is below the log start offset %d", from, start)
	}
	for _, t := range txns {
		found = append(found, AbortedTransaction{t.ProducerID, t.FirstOffset})
	}
	return found, err
}

// searchAborted returns the entries of the transaction indexes that overlap a range. It
// returns a *producer.Mismatch for a file that cannot be right.
func (l *Log) searchAborted(from, to int64) ([]producer.AbortedTxn, error) {
	q := abortedQuery{from: from, to: to, next: from}
	for {
		file, path, err := l.nextTxnIndex(&q)
		if err != nil {
			return nil, err
		}
		if file == nil {
			return q.found, nil
		}
		err = q.addFile(file, path)
		_ = file.Close() // it was only read
		if _, wrong := errors.AsType[*producer.Mismatch](err); wrong {
			return nil, err
		} else if err != nil {
			return nil, l.readFailed(err)
		}
	}
}

// abortedQuery searches the transaction indexes. A transaction is listed in the segment
// of its marker, which can be any later one.
type abortedQuery struct {
	from, to   int64
	next       int64 // an offset in the next segment to search
	base, size int64 // of the segment and the index file being searched
	found      []producer.AbortedTxn
	done       bool
}

// nextTxnIndex searches the indexes on the heap up to the next one on disk, which it
// opens for reading outside the lock. It returns nil when the search is complete.
func (l *Log) nextTxnIndex(q *abortedQuery) (vfs.File, string, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usableLocked(); err != nil {
		return nil, "", err
	}
	for i := max(l.segmentIndexLocked(q.next), 0); i < len(l.segments) && q.next < l.leo && !q.done; i++ {
		s := l.segments[i]
		q.base, q.next = s.Base, l.endLocked(i)
		if !s.Offsets.OnDisk || !s.HasTxnIndex {
			q.add(s.Aborted)
			continue
		}
		path := l.file(s.Base, segment.TxnIndexSuffix)
		info, err := l.fs.Stat(path)
		q.size = cmp.Or(s.TxnIndexSize, info.Size)
		if s.TxnIndexSize = q.size; errors.Is(err, fs.ErrNotExist) || err == nil && info.Size != q.size {
			return nil, "", q.corrupt("the file was removed or resized")
		}
		var file vfs.File
		if err == nil {
			file, err = l.fs.Open(path)
		}
		if err != nil {
			return nil, "", l.failLocked(err)
		}
		return file, path, nil
	}
	return nil, "", nil
}

func (q *abortedQuery) corrupt(reason string) error {
	return &producer.Mismatch{Marker: q.base, Since: q.base, Reason: reason}
}

// add searches entries that are sorted by the offset of their markers.
func (q *abortedQuery) add(txns []producer.AbortedTxn) {
	first := sort.Search(len(txns), func(i int) bool { return txns[i].LastOffset >= q.from })
	for _, t := range txns[first:] {
		if t.FirstOffset < q.to {
			q.found = append(q.found, t)
		}
		if q.done = t.StableOffset() >= q.to; q.done {
			return
		}
	}
}

// addFile searches an index file, reading only the pages that it needs.
func (q *abortedQuery) addFile(file vfs.File, path string) error {
	buf := segment.PageBuffers.Get().(*[segment.PageSize]byte)
	defer segment.PageBuffers.Put(buf)
	const step = segment.PageSize / producer.TxnEntrySize * producer.TxnEntrySize
	read := func(page int) ([]producer.AbortedTxn, error) {
		at := int64(page) * step
		p := buf[:min(step, q.size-at)]
		if n, err := file.ReadAt(p, at); n < len(p) {
			return nil, fmt.Errorf("read %s at %d: %w", path, at, err)
		}
		txns, err := producer.ParseAbortedIn(p, q.base, q.next)
		if err != nil {
			return nil, q.corrupt(err.Error())
		}
		return txns, nil
	}
	pages := int((q.size + step - 1) / step)
	first := sort.Search(pages, func(page int) bool {
		txns, err := read(page)
		return err != nil || txns[len(txns)-1].LastOffset >= q.from // the loop below reports the error
	})
	for page := first; page < pages && !q.done; page++ {
		txns, err := read(page)
		if err != nil {
			return err
		}
		q.add(txns)
	}
	return nil
}
