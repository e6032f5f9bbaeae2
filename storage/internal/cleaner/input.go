package cleaner

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol/batch"
)

const (
	// The bounds of the read and the write buffer. A batch beyond maxBuffer gets its own
	// memory, but only after its CRC has confirmed its length.
	minBuffer = 4 << 10
	maxBuffer = 8 << 20
	// throttleStep is how much is read between two checks of the I/O limit.
	throttleStep = 64 << 10
)

// stored is a batch and its place. A message of magic 0 or 1 is converted in Batch, and
// header then describes the original.
type stored struct {
	batch.Batch
	header   batch.Batch
	file     io.ReaderAt
	position int64
}

// read verifies and visits the batches of a segment.
func (p *pass) read(ctx context.Context, s Segment, visit func(stored) error) error {
	in, err := p.log.Open(s)
	if err != nil {
		return err
	}
	defer in.File.Release()
	p.txns.setAborted(in.Aborted)
	walk := segment.Scanner{File: in.File, Dir: in.Dir, Base: s.Base, End: s.Size, CheckCRC: true, Buffer: p.readBuffer}
	seen := segment.Segment{Base: s.Base, Next: s.Base}
	for unpaid := 0; ; {
		b := stored{file: in.File, position: walk.Position}
		if b.header, err = walk.Next(); errors.Is(err, io.EOF) {
			return p.throttle(ctx, unpaid)
		}
		if err == nil {
			err = seen.CheckOffsets(b.header, &walk, s.End)
		}
		if err == nil {
			b.Batch, err = walk.Records(b.header)
		}
		if err != nil {
			return err
		}
		if err := visit(b); err != nil {
			return fmt.Errorf("batch at offset %d: %w", b.BaseOffset(), err)
		}
		seen.Next, p.readTo = b.NextOffset(), b.NextOffset()
		if size := b.header.Size(); min(2*size, maxBuffer) > cap(p.readBuffer) {
			p.readBuffer = make([]byte, 0, min(4*size, maxBuffer))
			walk.Buffer = p.readBuffer
		}
		if unpaid += b.header.Size(); unpaid >= throttleStep {
			if err := p.throttle(ctx, unpaid); err != nil {
				return err
			}
			unpaid = 0
		}
	}
}

// bytes returns the batch as it is in the file.
func (b stored) bytes() ([]byte, error) {
	if !b.header.IsLegacy() {
		return b.Batch, nil
	}
	raw := make([]byte, b.header.Size())
	_, err := io.ReadFull(io.NewSectionReader(b.file, b.position, int64(len(raw))), raw)
	return raw, err
}
