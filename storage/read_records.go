package storage

import (
	"errors"
	"io"

	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol/batch"
)

// span is a range of bytes in a segment file.
type span struct{ position, size int64 }

// ReadRecords is Read for consumers: it leaves out the batches that compaction has emptied.
// Only replicas need them, and kafka-go panics at two in a row and rewinds after a response
// that has nothing else. If no record follows, it returns the last empty batch, by which a
// consumer advances to the limit.
func (l *Log) ReadRecords(offset int64, maxBytes int, limit int64, minOneBatch bool) (*Slice, error) {
	s, err := l.Read(offset, maxBytes, limit, minOneBatch)
	for err == nil && s.compacted {
		var hasRecords bool
		if hasRecords, err = s.skipEmptyBatches(); err != nil {
			s.Release()
			return nil, l.readFailed(err)
		}
		if hasRecords || s.next >= limit {
			break
		}
		empty := s
		if s, err = l.Read(s.next, maxBytes, limit, minOneBatch); err == nil && s.size == 0 && minOneBatch {
			return empty, nil
		}
		empty.Release()
	}
	return s, err
}

// skipEmptyBatches narrows the slice to its batches with records, or else to its last batch.
func (s *Slice) skipEmptyBatches() (hasRecords bool, _ error) {
	page := segment.PageBuffers.Get().(*[segment.PageSize]byte)
	defer segment.PageBuffers.Put(page)
	walk := segment.Scanner{File: s.file, Dir: s.log.Path(), Base: s.segment, Position: s.position, End: s.position + int64(s.size), Buffer: page[:0]}
	var spans []span
	var last span
	for s.size = 0; ; {
		b, err := walk.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return false, err
		}
		if last = (span{walk.Position - int64(b.Size()), int64(b.Size())}); b.RecordCount() == 0 && b.Size() == batch.HeaderSize {
			continue
		}
		s.size += b.Size()
		if n := len(spans) - 1; n >= 0 && spans[n].position+spans[n].size == last.position {
			spans[n].size += last.size
		} else {
			spans = append(spans, last)
		}
	}
	switch len(spans) {
	case 0:
		s.position, s.size = last.position, int(last.size)
	case 1:
		s.position = spans[0].position
	default:
		s.spans = &spans
	}
	return len(spans) > 0, nil
}

// readFile reads bytes of the slice from the file.
func (s *Slice) readFile(p []byte, off int64) (total int, _ error) {
	if s.spans == nil {
		return s.file.ReadAt(p, s.position+off)
	}
	for _, part := range *s.spans {
		if want := min(part.size-off, int64(len(p)-total)); want > 0 {
			n, err := s.file.ReadAt(p[total:][:want], part.position+off)
			if total += n; int64(n) < want {
				return total, err
			}
		}
		off = max(off-part.size, 0)
	}
	return total, nil
}
