package cleaner

import (
	"errors"
	"io"

	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol/batch"
)

// ErrDeleted is returned by Log.Open and Log.Hold for a segment that retention has deleted.
var ErrDeleted = errors.New("the segment was deleted")

// Segment describes a closed segment.
type Segment struct {
	Base, End int64 // offsets; End is the next segment's base
	Size      int64
}

// Input is an open segment.
type Input struct {
	File *segment.Handle // the pass releases it
	Dir  string
	// Aborted lists the aborted transactions that overlap the segment, in marker order. They are from
	// the transaction indexes, which can be wrong.
	Aborted []producer.AbortedTxn
}

// Log is the log under a pass. Any error ends the pass.
type Log interface {
	Open(Segment) (Input, error)
	// Walk visits the batches from an offset to the log end, until the callback returns false. Only
	// control batches need to have their records.
	Walk(from int64, visit func(batch.Batch) bool) error
	// Hold keeps retention from deleting the segments from base on, until the next Hold or the
	// end of the pass. Otherwise a cleaned segment that takes long would never be finished.
	Hold(base int64) error
	// Create starts the file of a cleaned segment. There is one at a time, and the log
	// removes it if the pass ends before Swap.
	Create(base int64) (io.Writer, error)
	// Swap replaces consecutive segments with that file, which cleaned describes.
	Swap(old []Segment, cleaned *segment.Segment) error
}
