package inspect

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol/batch"
)

// errUnfinished is the one incomplete batch that is no damage: the start of the next batch, at
// the end of the last segment.
var errUnfinished = errors.New("batch ends early: a node is writing it, or was killed during the write")

// magicPosition is the place of the magic byte in a batch.
const magicPosition = 16

// order follows the offsets of a log across its segments. No CRC covers a batch's offset.
type order struct {
	next  int64
	known bool
}

func (o *order) add(b batch.Batch) (err error) {
	if o.known && b.BaseOffset() != o.next {
		err = fmt.Errorf("the log continues at offset %d instead of %d", b.BaseOffset(), o.next)
	}
	o.next, o.known = b.NextOffset(), true
	return err
}

// partReader reads the batches of a part, and names the cause of any damage.
type partReader struct {
	part     *part
	scanner  *record.Scanner
	start    []byte // the first bytes of the part
	order    *order
	sequence snapshot.Sequence
}

func (p *part) newReader(src io.Reader, o *order) *partReader {
	in := bufio.NewReaderSize(src, 64<<10)
	start, _ := in.Peek(magicPosition + 1) // the scanner meets the error again
	return &partReader{part: p, scanner: record.NewScanner(in), start: slices.Clone(start), order: o}
}

func (r *partReader) position() int64 { return r.scanner.Position() }

// next returns the next batch, or io.EOF at the end of an intact part. If it returns both a batch
// and an error, the batch is valid but out of order, and reading can continue.
func (r *partReader) next() (batch.Batch, error) {
	b, err := r.scanner.Next()
	if err != nil {
		if err = r.diagnose(err); err != io.EOF {
			*r.order = order{}
		}
		return nil, err
	}
	if r.position() == 0 && startsSnapshot(b) {
		r.part.isCheckpoint = true
	}
	if !r.part.isCheckpoint {
		return b, r.order.add(b)
	}
	if err := r.sequence.Add(b); err != nil {
		return nil, err
	}
	return b, nil
}

func startsSnapshot(b batch.Batch) (found bool) {
	if b.IsControl() {
		_ = record.Each(b, func(e record.Entry) error { // the caller decodes the batch again
			_, isHeader := e.Control.(*record.SnapshotHeader)
			found = found || isHeader
			return nil
		})
	}
	return found
}

// diagnose explains why the scanner has returned no batch.
func (r *partReader) diagnose(err error) error {
	switch {
	case err == io.EOF && len(r.start) == 0 && !isSegment(r.part.path):
		return errors.New("the file is empty")
	case err == io.EOF && r.part.isCheckpoint:
		if err := r.sequence.End(); err != nil {
			return err
		}
	}
	if err == io.EOF {
		return err
	}
	if r.position() == 0 {
		if err := foreignFormat(r.start); err != nil {
			return err
		}
	}
	if errors.Is(err, batch.ErrIncomplete) {
		return r.incomplete(r.scanner.Partial())
	}
	return err
}

// signatures are the first bytes of the formats in which files are sent.
var signatures = []struct{ start, format string }{
	{"\x1f\x8b", "gzip"}, {"\x28\xb5\x2f\xfd", "zstd"}, {"\xfd7zXZ", "xz"}, {"BZh", "bzip2"}, {"\x04\x22\x4d\x18", "lz4"}, {"PK\x03\x04", "zip"},
}

// foreignFormat returns an error unless the first bytes of a file can be those of a batch.
func foreignFormat(start []byte) error {
	for _, s := range signatures {
		if bytes.HasPrefix(start, []byte(s.start)) {
			return fmt.Errorf("the file is compressed with %s; decompress it first", s.format)
		}
	}
	// No offset is so large that its first byte is set.
	if (len(start) > 0 && start[0] != 0) || (len(start) > magicPosition && start[magicPosition] != 2) {
		return errors.New("the file does not start with a record batch, so it is not a metadata log or snapshot")
	}
	return nil
}

// incomplete tells a write in progress from damage. rest runs from the batch to the file's end.
func (r *partReader) incomplete(rest []byte) error {
	if hasWrongLength(rest) {
		return fmt.Errorf("the length of the batch is damaged: it claims %d bytes, and %d are left", batch.Batch(rest).Size(), len(rest))
	}
	if !r.part.mayGrow || r.part.isCheckpoint {
		return errors.New("batch ends early, so the file is truncated")
	}
	next := baseOf(r.part.path)
	if r.position() > 0 {
		next = r.order.next
	}
	offset := binary.BigEndian.AppendUint64(nil, uint64(next))
	if !bytes.HasPrefix(offset, rest[:min(len(rest), len(offset))]) || (len(rest) > magicPosition && rest[magicPosition] != 2) {
		return fmt.Errorf("the last %d bytes are not the start of a batch at offset %d", len(rest), next)
	}
	return errUnfinished
}

// hasWrongLength reports whether a batch that seems to end early is whole, either because its CRC
// matches the remaining bytes or because the next batch follows within them.
func hasWrongLength(rest []byte) bool {
	if len(rest) < batch.HeaderSize {
		return false
	}
	b := batch.Batch(rest)
	offset := binary.BigEndian.AppendUint64(nil, uint64(b.NextOffset()))
	// Records can contain the offset too. The limit bounds the time spent on CRCs.
	for end, tries := batch.HeaderSize, 0; tries < 100; end, tries = end+1, tries+1 {
		at := bytes.Index(rest[end:], offset)
		if at < 0 {
			break
		}
		if end += at; b[:end].CheckCRC() == nil {
			return true
		}
	}
	return b.CheckCRC() == nil
}
