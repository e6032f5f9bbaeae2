package snapshot

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"iter"

	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// A checkpoint's batch is closed at either limit, like the log's batches.
const (
	maxBatchRecords = 10_000
	maxBatchBytes   = 1 << 20
)

// Header is a checkpoint's content apart from the image's records.
type Header struct {
	LastTimestampMs int64 // of the last log record that the checkpoint covers
	// KRaft is the state of a dynamic quorum (KIP-853).
	KRaft Quorum
}

// Quorum is the state from the log's control records. It is never modified.
type Quorum struct {
	Version int16          // kraft.version; 0 = static quorum
	Voters  *record.Voters // nil in a static quorum
}

func (h Header) records() []record.Control {
	recs := []record.Control{&record.SnapshotHeader{LastContainedLogTimestampMs: h.LastTimestampMs}}
	if h.KRaft.Version > 0 {
		recs = append(recs, &record.KRaftVersion{Version: h.KRaft.Version})
		if h.KRaft.Voters != nil {
			recs = append(recs, h.KRaft.Voters)
		}
	}
	return recs
}

// Encode writes a whole checkpoint and returns its size.
func Encode(w io.Writer, epoch protocol.ControllerEpoch, h Header, recs iter.Seq[record.Record]) (int64, error) {
	e := encoder{w: w, epoch: epoch, timestampMs: h.LastTimestampMs, level: feature.Latest}
	e.control(h.records())
	for rec := range recs {
		if e.err != nil {
			break
		}
		e.append(rec)
	}
	e.flush()
	e.control([]record.Control{&record.SnapshotFooter{}})
	return e.size, e.err
}

// encoder writes batches until the first error.
type encoder struct {
	w           io.Writer
	epoch       protocol.ControllerEpoch
	timestampMs int64
	next        int64 // offset inside the checkpoint
	pending     batch.Builder
	pendingSize int
	level       feature.Level // of metadata.version, the first record of an image
	frame       []byte
	size        int64
	err         error
}

func (e *encoder) append(rec record.Record) {
	if f, ok := rec.(*record.FeatureLevel); ok && f.Name == feature.MetadataVersion {
		e.level = feature.Level(f.Level)
	}
	if e.pendingSize == 0 {
		e.pending.Reset(batch.Options{BaseOffset: e.next, LeaderEpoch: int32(e.epoch)})
	}
	e.frame = record.AppendFrame(e.frame[:0], rec, e.level)
	e.pending.Append(batch.Record{Timestamp: e.timestampMs, Value: e.frame})
	e.pendingSize += len(e.frame)
	if e.pending.Count() >= maxBatchRecords || e.pendingSize >= maxBatchBytes {
		e.flush()
	}
}

func (e *encoder) flush() {
	if e.pendingSize == 0 {
		return
	}
	b, err := e.pending.Build()
	e.pendingSize = 0
	if err != nil {
		e.err = cmp.Or(e.err, err)
		return
	}
	e.write(b)
}

func (e *encoder) control(recs []record.Control) {
	e.write(record.EncodeControlBatch(recs, e.next, e.epoch, e.timestampMs))
}

func (e *encoder) write(b batch.Batch) {
	e.next = b.NextOffset()
	if e.err != nil {
		return
	}
	n, err := e.w.Write(b)
	e.size += int64(n)
	e.err = err
}

// Decode reads a whole checkpoint and passes the image's records to each, in order. Errors name the
// byte position, and wrap any error of each.
func Decode(src io.Reader, each func(record.Record) error) (Header, error) {
	var d decoder
	err := scan(src, func(b batch.Batch) error {
		return record.Each(b, func(e record.Entry) error {
			if e.Control == nil {
				return each(e.Record)
			}
			return d.control(e.Control)
		})
	})
	return d.header, err
}

// decoder collects the control records.
type decoder struct {
	header Header
	begun  bool
}

func (d *decoder) control(c record.Control) error {
	_, isHeader := c.(*record.SnapshotHeader)
	if isHeader == d.begun {
		return fmt.Errorf("%s where none is expected", record.ControlName(c))
	}
	d.begun = true
	switch c := c.(type) {
	case *record.SnapshotHeader:
		d.header.LastTimestampMs = c.LastContainedLogTimestampMs
	case *record.KRaftVersion:
		d.header.KRaft.Version = c.Version
	case *record.Voters:
		d.header.KRaft.Voters = c
	case *record.LeaderChange:
		return errors.New("LeaderChange where none is expected")
	}
	return nil
}

// scan walks a checkpoint's batches and checks that it is intact: valid CRCs, and a valid Sequence.
func scan(src io.Reader, each func(batch.Batch) error) error {
	var sequence Sequence
	for s := record.NewScanner(src); ; {
		b, err := s.Next()
		if err == io.EOF {
			if err = sequence.End(); err == nil {
				return nil
			}
		}
		if err == nil {
			err = sequence.Add(b)
		}
		if err == nil {
			err = each(b)
		}
		if err != nil {
			return fmt.Errorf("position %d: %w", s.Position(), err)
		}
	}
}

// Sequence checks the order of a checkpoint's batches: contiguous offsets, a control batch first
// and a footer last. The zero value expects the first batch.
type Sequence struct {
	next   int64
	footer bool
}

// Add checks the next batch.
func (s *Sequence) Add(b batch.Batch) (err error) {
	switch {
	case s.footer:
		return errors.New("a batch after the footer")
	case b.BaseOffset() != s.next:
		return fmt.Errorf("a batch at offset %d, want %d", b.BaseOffset(), s.next)
	case s.next == 0 && !b.IsControl():
		return errors.New("the header is missing")
	}
	s.next = b.NextOffset()
	s.footer, err = isFooter(b)
	return err
}

// End checks that the checkpoint may end here.
func (s *Sequence) End() error {
	if !s.footer {
		return errors.New("the footer is missing, so the snapshot is incomplete")
	}
	return nil
}

func isFooter(b batch.Batch) (bool, error) {
	if !b.IsControl() {
		return false, nil
	}
	footer := false
	err := record.Each(b, func(e record.Entry) error {
		_, footer = e.Control.(*record.SnapshotFooter)
		return nil
	})
	return footer, err
}
