package storage

import (
	"github.com/klamm/klamm/internal/logfile/segment"
)

// openSegment is the log's segment.Source.
func (l *Log) openSegment(offset int64) (*segment.Reader, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usableLocked(); err != nil {
		return nil, err
	}
	if err := l.readyLocked(l.segments[max(l.segmentIndexLocked(offset), 0)]); err != nil {
		return nil, err
	}
	return l.openSegmentLocked(offset)
}

// openSegmentLocked is the segment.Source for a caller that holds mu throughout.
func (l *Log) openSegmentLocked(offset int64) (*segment.Reader, error) {
	if offset >= l.leo {
		return nil, nil
	}
	return l.walkerLocked(max(l.segmentIndexLocked(offset), 0))
}

// readerLocked opens segment i. It allocates nothing, because every fetch calls it.
func (l *Log) readerLocked(i int) (segment.Reader, error) {
	s := l.segments[i]
	file, err := l.openLocked(s)
	if err != nil {
		return segment.Reader{}, err
	}
	offsets, err := l.viewLocked(s, &s.Offsets, segment.IndexSuffix)
	if err != nil {
		return segment.Reader{}, err
	}
	file.Retain()
	return segment.Reader{File: file, Dir: l.path, Base: s.Base, End: l.endLocked(i), Size: s.Size, Offsets: offsets}, nil
}

// walkerLocked opens segment i for walks that step over its known damage.
func (l *Log) walkerLocked(i int) (*segment.Reader, error) {
	r, err := l.readerLocked(i)
	if err != nil {
		return nil, err
	}
	r.Skip = l.skipDamageLocked(l.segments[i])
	return &r, nil
}

// historyLocked returns what is needed to derive the producer state at an offset.
func (l *Log) historyLocked(source segment.Source) segment.History {
	h := segment.History{
		Source: source, FS: l.fs, Dir: l.path, First: l.segments[0].Base, Unwritten: map[int64][]byte{},
		Now: l.now(), ExpirationMs: l.cfg.ProducerIDExpirationMs,
	}
	for _, s := range l.snapshots {
		h.Unwritten[s.offset] = s.data
	}
	return h
}

// restoreProducers derives the producer state before end from a snapshot at or below from,
// while appends continue. It has only the transactions that have ended since from.
func (l *Log) restoreProducers(from, end int64) (segment.Restored, error) {
	l.mu.Lock()
	if err := l.usableLocked(); err != nil {
		l.mu.Unlock()
		return segment.Restored{}, err
	}
	h := l.historyLocked(l.openSegment)
	l.mu.Unlock()
	h.HighWatermark = from
	return h.Restore(from, end, nil)
}
