package storage

import (
	"cmp"
	"context"
	"io"

	"github.com/klamm/klamm/internal/logfile/segment"
)

// ExportRuns opens the committed batches between two offsets for a backup, in runs that exceed
// runBytes only if they are a single batch. The runs continue each other, and lack Aborted and
// Producers. They end at the second offset, unless there would be more than maxRuns.
func (l *Log) ExportRuns(from, to, runBytes int64, maxRuns int) (runs []*Export, _ error) {
	var last *Export
	for next := from; next < to; {
		s, err := l.Read(next, int(runBytes), to, true)
		if err != nil {
			ReleaseAll(runs)
			return nil, err
		}
		if s.size == 0 {
			break
		}
		if last == nil || last.Bytes+int64(s.size) > runBytes {
			if len(runs) == maxRuns {
				s.Release()
				return runs, nil
			}
			last = &Export{Base: next}
			runs = append(runs, last)
		}
		last.slices, last.Bytes, last.End, next = append(last.slices, s), last.Bytes+int64(s.size), s.next, s.next
	}
	if last == nil {
		return nil, nil
	}
	if runs[0].slices[0].Outdated() { // a record may be there without its tombstone
		ReleaseAll(runs)
		return l.ExportRuns(from, to, runBytes, maxRuns)
	}
	last.End = to
	return runs, nil
}

// ReleaseAll releases the files of exports.
func ReleaseAll(exports []*Export) {
	for _, e := range exports {
		e.Release()
	}
}

func (e *Export) scanner(buffer []byte) *segment.Scanner {
	first := e.slices[0]
	return &segment.Scanner{File: e, Dir: first.log.Path(), Base: first.segment, End: e.Bytes, Buffer: buffer[:0]}
}

// HasAllOffsets reports whether compaction has removed no record of the range.
func (e *Export) HasAllOffsets() (bool, error) {
	buf := segment.ScanBuffers.Get().(*[segment.ScanSize]byte)
	defer segment.ScanBuffers.Put(buf)
	for scan, next := e.scanner(buf[:]), e.Base; ; {
		switch b, err := scan.Next(); {
		case err == io.EOF:
			return next == e.End, nil
		case err != nil:
			return false, cmp.Or(e.Verify(), err)
		case b.BaseOffset() > next || b.RecordCount() != b.LastOffsetDelta()+1:
			return false, nil
		default:
			next = b.NextOffset()
		}
	}
}

// Scan checks the batches, and passes their bytes to each. The log judges anything unusual, because
// a gap can be harmless, and damage must be repaired.
func (e *Export) Scan(ctx context.Context, each func([]byte)) error {
	buf := segment.ScanBuffers.Get().(*[segment.ScanSize]byte)
	defer segment.ScanBuffers.Put(buf)
	scan, next, unusual := e.scanner(buf[:]), e.Base, false
	for scan.CheckCRC = true; scan.Position < scan.End; {
		at := scan.Position
		b, err := scan.Next()
		if err != nil {
			return cmp.Or(e.Verify(), err)
		}
		unusual, next = unusual || b.BaseOffset() != next, b.NextOffset()
		if err := cmp.Or(scan.Since(at, each), ctx.Err()); err != nil {
			return err
		}
	}
	if unusual || next != e.End {
		return e.Verify()
	}
	return nil
}
