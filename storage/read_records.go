package storage

import (
	"io"

	"github.com/klamm/klamm/internal/logfile/segment"
)

// ReadRecords is Read for consumers: it leaves out the batches that compaction has emptied.
// Only replicas need them, and kafka-go panics at two in a row and rewinds after a response
// that has nothing else. If no record follows, it returns the last empty batch, by which a
// consumer advances to the limit.
func (l *Log) ReadRecords(offset int64, maxBytes int, limit int64, minOneBatch bool) (*Slice, error) {
	s, err := l.Read(offset, maxBytes, limit, minOneBatch)
	for err == nil && s.compacted {
		var hasRecords bool
		if hasRecords, err = s.skipEmptyBatches(&segment.Reader{File: s.file, Dir: l.Path(), Base: s.segment}); err != nil {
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
func (s *Slice) skipEmptyBatches(r *segment.Reader) (hasRecords bool, _ error) {
	spans, last, err := r.NonEmpty(s.read)
	if err != nil {
		return false, err
	}
	s.size = 0
	for _, span := range spans {
		s.size += int(span.Size)
	}
	switch len(spans) {
	case 0:
		s.position, s.size = last.Position, int(last.Size)
	case 1:
		s.position = spans[0].Position
	default:
		s.spans = &spans
	}
	return len(spans) > 0, nil
}

// readFile reads bytes of the slice from the file.
func (s *Slice) readFile(p []byte, off int64) (total int, _ error) {
	var file io.ReaderAt = s.file
	if s.blocks != nil {
		file = blockFile{s.blocks}
	}
	if s.spans == nil {
		return file.ReadAt(p, s.position+off)
	}
	for _, part := range *s.spans {
		if want := min(part.Size-off, int64(len(p)-total)); want > 0 {
			n, err := file.ReadAt(p[total:][:want], part.Position+off)
			total += n
			if int64(n) < want {
				return total, err
			}
		}
		off = max(off-part.Size, 0)
	}
	return total, nil
}
