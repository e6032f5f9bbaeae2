package storage

import (
	"math"
	"path/filepath"

	"github.com/klamm/klamm/internal/logfile/durable"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol/batch"
)

// These are the steps by which a repair or a trim replaces a segment with a changed copy.

// closeSegment stops appends to the segment, and syncs the log: a replacement may lack
// records that later ones replace.
func (in *inspection) closeSegment() (err error) {
	l := in.log
	l.mu.Lock()
	if !in.currentLocked() || l.cutting {
		err = errChanged
	} else if in.segment == l.activeLocked() {
		err = l.rollLocked(appendSet{first: l.leo, next: l.leo})
	}
	if err == nil {
		in.scan.End, in.scan.To = in.segment.Size, l.endLocked(l.segmentIndexLocked(in.segment.Base))
	}
	l.mu.Unlock()
	if err != nil {
		return err
	}
	return l.Flush(math.MaxInt64)
}

// saveRecoveryPoint must precede the removal of the segment's indexes. Without the indexes, recovery truncates the
// log at a gap at the segment's end, unless the recovery point shows that the segment was synced.
func (in *inspection) saveRecoveryPoint() error {
	if save := in.log.opts.saveRecoveryPoints; save != nil {
		return save()
	}
	return nil
}

// index syncs and scans the replacement of the segment, which begins at base.
func (in *inspection) index(out *scratch, base int64) (*segment.Segment, findings, error) {
	if err := out.file.Sync(); err != nil {
		return nil, findings{}, err
	}
	fresh, interval, scan := segment.New(base, in.log.now()), in.log.Config().IndexIntervalBytes, in.scan
	scan.File, scan.Base, scan.From, scan.End, scan.Limit = out.file, base, base, out.size, scan.To
	scan.Intact = func(b batch.Batch, position int64) bool {
		indexBatch(fresh, b, position, interval)
		return true
	}
	left, err := findDamage(scan)
	fresh.Size, fresh.Next = out.size, scan.To
	fresh.IndexMaxTimestamp()
	return fresh, left, err
}

// seal makes an installed replacement durable and writes its indexes. On a full volume they
// stay on the heap. The caller holds syncing.
func (l *Log) seal(s *segment.Segment) error {
	l.mu.Lock()
	tails := s.Tails()
	l.mu.Unlock()
	unwritten := tails.Seal(l.fs, l.path)
	if err := l.fs.SyncDir(l.path); err != nil {
		return l.fail(err)
	}
	if canWait(unwritten) {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if unwritten != nil {
		return l.failLocked(unwritten)
	}
	s.MarkSealed()
	return nil
}

// scratch is a temporary file in a log's directory. Any start removes it, Kafka's too.
type scratch struct {
	log  *Log
	name string
	file *segment.Handle
	size int64
	// floor is how many bytes of the volume Write leaves free.
	floor int64
}

func (in *inspection) createScratch(kind string) (*scratch, error) {
	l, name := in.log, segment.FileName(in.scan.Base, kind+segment.DeletedSuffix)
	l.syncing.Lock()
	defer l.syncing.Unlock()
	if err := l.Err(); err != nil {
		return nil, err
	}
	file, err := l.fs.Create(filepath.Join(l.path, name))
	if err != nil {
		return nil, l.writeFailed(err)
	}
	return &scratch{log: l, name: name, file: segment.NewHandle(file)}, nil
}

func (s *scratch) Write(p []byte) (int, error) {
	if err := s.log.owner.admitAbove(s.floor, int64(len(p))); err != nil {
		return 0, err
	}
	if _, err := s.file.WriteAt(p, s.size); err != nil {
		return 0, s.log.writeFailed(err)
	}
	s.log.owner.appended(int64(len(p)))
	s.log.opts.sharedFlusher.AddBacklog(len(p))
	s.size += int64(len(p))
	return len(p), nil
}

func (s *scratch) remove() {
	s.file.Release()
	s.log.syncing.Lock()
	defer s.log.syncing.Unlock()
	_ = durable.Remove(s.log.fs, filepath.Join(s.log.path, s.name)) // or the next start does
}
