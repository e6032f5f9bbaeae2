package storage

import (
	"io"
	"math"

	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/protocol/batch"
)

// Export is a range of a log for remote storage. Its bytes do not change until Release.
type Export struct {
	// End is the offset after its last batch. The first batch may begin below Base.
	Base, End, Bytes int64
	// Aborted are the aborted transactions that overlap the range.
	Aborted []producer.AbortedTxn
	// Producers is the producer snapshot at End.
	Producers []byte
	// Epochs is the history that the batches should have.
	Epochs []EpochEntry

	slices []*Slice
}

// Export opens the batches between two offsets, which must not be above the last stable offset.
// The result has no bytes if compaction has removed them all.
func (l *Log) Export(from, to int64) (*Export, error) {
	e := &Export{Base: from, End: from}
	if err := e.open(l, to); err != nil {
		e.Release()
		return nil, err
	}
	return e, nil
}

func (e *Export) open(l *Log, to int64) error {
	if err := l.flushClosed(); err != nil {
		return err
	}
	for next := e.Base; next < to; {
		s, err := l.Read(next, math.MaxInt32, to, true)
		if err != nil {
			return err
		}
		if s.size == 0 {
			break
		}
		e.slices, e.Bytes, next = append(e.slices, s), e.Bytes+int64(s.size), s.next
	}
	if e.Bytes == 0 {
		return nil
	}
	last := e.slices[len(e.slices)-1]
	r, err := l.openSegment(last.segment)
	if r != nil {
		err = l.walkFailed(r.Tail(last.next, func(b batch.Batch) error {
			e.End = max(e.End, b.NextOffset())
			return nil
		}))
		r.Release()
	}
	e.Epochs = l.Epochs()
	if err == nil && e.End < last.next {
		err = e.Verify() // the last batches may be lost
	}
	if err == nil {
		e.Producers, err = l.ProducerSnapshot(e.End)
	}
	if err == nil {
		e.Aborted, err = l.abortedInRange(e.Base, e.End)
	}
	if err == nil {
		err = l.CheckTransactions()
	}
	if err == nil && e.slices[0].Outdated() {
		e.Release()
		*e = Export{Base: e.Base, End: e.Base}
		return e.open(l, to)
	}
	return err
}

// Verify checks every batch. The log lists any damage soon, so that it is repaired.
func (e *Export) Verify() error {
	for _, s := range e.slices {
		if err := s.verify(s.file, s.next, true); err != nil {
			return err
		}
	}
	return nil
}

// ReadAt implements io.ReaderAt.
func (e *Export) ReadAt(p []byte, off int64) (total int, _ error) {
	for _, s := range e.slices {
		n, err := s.ReadAt(p[total:], off)
		total += n
		if err != io.EOF {
			return total, err
		}
		off = max(off-int64(s.size), 0)
	}
	return total, io.EOF
}

// Release releases the files.
func (e *Export) Release() {
	for _, s := range e.slices {
		s.Release()
	}
}
