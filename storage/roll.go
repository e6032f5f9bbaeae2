package storage

import (
	"fmt"
	"math"

	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/storage/vfs"
)

// shouldRollLocked tells whether an append must begin a new segment.
func (l *Log) shouldRollLocked(bytes int64, set appendSet) bool {
	s := l.activeLocked()
	if set.next-1-s.Base > math.MaxInt32 {
		return true // offsets in the indexes are relative to the base
	}
	if ranges := l.damage.ranges[s]; len(ranges) > 0 && ranges[len(ranges)-1].Start == s.Size {
		return true // a repair can add segments for the missing batches only after this one
	}
	if s.Size == 0 {
		return false
	}
	size, age := l.rollAtLocked()
	return s.Size+bytes > size || l.ageLocked(s, set.maxTimestamp) > age ||
		s.IndexFull(l.cfg.SegmentIndexBytes)
}

// ageLocked is how long in ms a segment has been open at an append: by the
// records' time where they have one, so that a replica that catches up makes
// the same segments as its leader.
func (l *Log) ageLocked(s *segment.Segment, maxTimestamp int64) int64 {
	if s.FirstTimestamp >= 0 {
		return maxTimestamp - s.FirstTimestamp
	}
	return l.now().Sub(s.Created).Milliseconds()
}

// Roll closes the active segment and begins the next, if it holds anything.
func (l *Log) Roll() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.appendableLocked(); err != nil {
		return err
	}
	if l.activeLocked().Size == 0 {
		return nil
	}
	return l.rollLocked(appendSet{first: l.leo, next: l.leo})
}

// rollLocked begins a segment for an append. The old one's indexes and the
// producers' state stay on the heap until somebody flushes; only the new
// N.log is made here.
//
// The new segment begins where the old one ends, even if the next batch does
// not: a gap between the two is how a start finds that a power cut has taken
// the end of the old one. Only where an offset would not fit it begins later.
func (l *Log) rollLocked(set appendSet) error {
	old := l.activeLocked()
	base := old.Next
	if set.next-1-base > math.MaxInt32 {
		base = set.first
	}
	unused := old.Size == 0 && len(l.damage.ranges[old]) == 0
	if unused && base == old.Base {
		return nil
	}
	s, err := l.createLocked(base)
	switch {
	case isFull(err):
		return l.owner.refused(err) // nothing has changed
	case err != nil:
		return l.failLocked(err)
	case unused: // its base is too far away
		if err := l.removeEmptyLocked(old); err != nil {
			s.Close()
			return err
		}
	case old.Sealed:
		old.MarkSealed() // nothing was appended since it was opened
	case old.Size > 0:
		old.IndexMaxTimestamp()
	}
	if old.Size > 0 {
		l.snapshotLocked(l.leo)
	}
	l.segments = append(l.segments, s)
	if l.opts.FlushSoon != nil {
		l.opts.FlushSoon(l)
	}
	return nil
}

// snapshotLocked takes a snapshot of the producers before an offset. A flush
// writes it.
func (l *Log) snapshotLocked(offset int64) {
	l.snapshots = append(l.snapshots, snapshot{offset, producer.AppendSnapshot(nil, l.producers)})
	l.snapshotAt = offset
}

// createLocked makes the N.log of a new, empty segment.
func (l *Log) createLocked(base int64) (*segment.Segment, error) {
	s := segment.New(base, l.now())
	f, err := l.createFileLocked(l.file(base, segment.LogSuffix))
	if err != nil {
		return nil, fmt.Errorf("create segment %d of %s: %w", base, l.path, err)
	}
	s.File = segment.NewHandle(f)
	l.dirDirty = true
	return s, nil
}

func (l *Log) createFileLocked(path string) (f vfs.File, err error) {
	err = l.withBallastLocked(func() error {
		f, err = l.fs.Create(path)
		return err
	})
	return f, err
}

// removeEmptyLocked takes the empty active segment away.
func (l *Log) removeEmptyLocked(s *segment.Segment) error {
	s.Close()
	if err := segment.RemoveFiles(l.fs, l.path, s.Base); err != nil {
		return l.failLocked(fmt.Errorf("remove empty segment %d of %s: %w", s.Base, l.path, err))
	}
	l.dirDirty = true
	l.segments = l.segments[:len(l.segments)-1]
	return nil
}

// unsealLocked takes Kafka's names from the index files of a segment that is about to change.
func (l *Log) unsealLocked(s *segment.Segment) error {
	if err := s.Unseal(l.fs, l.path); err != nil {
		return l.failLocked(fmt.Errorf("reopen the indexes of segment %d of %s: %w", s.Base, l.path, err))
	}
	l.dirDirty = true
	return nil
}
