package storage

import (
	"cmp"
	"errors"
	"io/fs"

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
	txns, err := l.abortedInRange(from, to)
	for _, t := range txns {
		found = append(found, AbortedTransaction{t.ProducerID, t.FirstOffset})
	}
	return found, err
}

// abortedInRange is abortedBetween, but fails if the log no longer holds the offset from.
func (l *Log) abortedInRange(from, to int64) ([]producer.AbortedTxn, error) {
	txns, err := l.abortedBetween(from, to)
	if start := l.LocalLogStartOffset(); err == nil && from < start {
		return nil, protocol.Errorf(protocol.ErrOffsetOutOfRange, "offset %d is below the log start offset %d", from, start)
	}
	return txns, err
}

// searchAborted returns the entries of the transaction indexes that overlap a range. It
// returns a *producer.Mismatch for a file that cannot be right.
func (l *Log) searchAborted(from, to int64) ([]producer.AbortedTxn, error) {
	q := segment.AbortedSearch{From: from, To: to}
	for {
		index, file, err := l.nextTxnIndex(&q, from)
		if err != nil {
			return nil, err
		}
		if file == nil {
			return q.Found, nil
		}
		err = q.AddFile(index)
		_ = file.Close() // it was only read
		if _, wrong := errors.AsType[*producer.Mismatch](err); wrong {
			return nil, err
		} else if err != nil {
			return nil, l.readFailed(err)
		}
		from = index.End
	}
}

// nextTxnIndex searches the indexes on the heap from the segment that holds offset next. It stops
// at the first index on disk, which it opens for reading outside the lock. It returns no file
// when the search is complete.
func (l *Log) nextTxnIndex(q *segment.AbortedSearch, next int64) (index segment.TxnIndex, file vfs.File, _ error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usableLocked(); err != nil {
		return index, nil, err
	}
	for i := max(l.segmentIndexLocked(next), 0); i < len(l.segments) && next < l.leo && !q.Done; i++ {
		s := l.segments[i]
		next = l.endLocked(i)
		if !s.HasTxnIndex || (s.TxnIndexEnd > 0 && s.TxnIndexEnd <= q.From) {
			q.Add(s.Aborted)
			continue
		}
		file, err := l.openTxnIndexLocked(s)
		path := l.file(s.Base, segment.TxnIndexSuffix)
		return segment.TxnIndex{File: file, Path: path, Size: s.TxnIndexSize, Base: s.Base, End: next, Tail: s.Aborted}, file, err
	}
	return index, nil, nil
}

// openTxnIndexLocked opens a segment's transaction index, and makes its size known.
func (l *Log) openTxnIndexLocked(s *segment.Segment) (vfs.File, error) {
	changed := &producer.Mismatch{Marker: s.Base, Since: s.Base, Reason: "the file was removed or resized"}
	file, err := s.OpenIndex(l.fs, l.path, segment.TxnIndexSuffix)
	if err == nil {
		var size int64
		size, err = file.Size()
		s.TxnIndexSize = cmp.Or(s.TxnIndexSize, size)
		// An open index is longer while its tail is being written, and after a truncation.
		hasTail := size > s.TxnIndexSize && !s.Sealed
		if err == nil && (size == s.TxnIndexSize || hasTail) {
			return file, nil
		}
		_ = file.Close() // it was only read
	}
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		return nil, changed
	}
	return nil, l.failLocked(err)
}
