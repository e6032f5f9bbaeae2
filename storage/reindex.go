package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/protocol"
)

// rebuildIndexes replaces the indexes of the segment that holds an offset, while appends and
// reads continue. It does nothing if the segment is truncated, replaced or deleted meanwhile.
// The caller holds neither syncing nor mu.
func (l *Log) rebuildIndexes(offset int64, cause error) error {
	r, err := l.openSegment(offset)
	if r == nil {
		return err
	}
	defer r.Release()
	if r.Base > offset {
		return nil
	}
	l.log.Warn().Err(cause).Str("path", r.Dir).Int64("offset", r.Base).Msg("index is corrupt, rebuilding it")
	since := r.Base
	if wrong, ok := errors.AsType[*producer.Mismatch](cause); ok {
		since = min(since, wrong.Since)
	}
	rebuilt := segment.New(r.Base, time.Time{})
	producers, err := l.restoreProducers(since, r.Base)
	if err == nil {
		err = rebuilt.Reindex(r, producers.State, l.Config().IndexIntervalBytes)
	}
	if err == nil {
		err = l.installIndexes(r, rebuilt, producers.State)
	}
	return l.walkFailed(err)
}

// installIndexes gives r's segment the rebuilt indexes. They are used from the heap until
// their files are written, and stay there if the volume is full.
func (l *Log) installIndexes(r *segment.Reader, rebuilt *segment.Segment, producers *producer.State) error {
	l.syncing.Lock()
	defer l.syncing.Unlock()
	s, err := l.takeIndexes(r, rebuilt, producers)
	if s == nil {
		return err
	}
	if err = rebuilt.Tails().Seal(l.fs, l.path); err == nil {
		err = l.fs.SyncDir(l.path)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil {
		s.MarkSealed()
	} else if !canWait(err) {
		return l.failLocked(err)
	}
	return nil
}

// takeIndexes is the part of installIndexes in memory. It returns the segment if that has
// index files to replace.
func (l *Log) takeIndexes(r *segment.Reader, rebuilt *segment.Segment, producers *producer.State) (*segment.Segment, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	// A truncation replaces a file that a reader holds, so this detects it too.
	i := l.segmentIndexLocked(r.Base)
	if err := l.usableLocked(); err != nil || i < 0 || l.segments[i].File != r.File {
		return nil, err
	}
	s := l.segments[i]
	r.Size, r.End = s.Size, l.endLocked(i) // the appends since the scan
	if err := rebuilt.Reindex(r, producers, l.cfg.IndexIntervalBytes); err != nil {
		return nil, err
	}
	if s == l.activeLocked() {
		s.TakeIndexes(rebuilt)
		defer l.maybeQueueResumePointLocked()
		return nil, l.unsealLocked(s)
	}
	rebuilt.IndexMaxTimestamp()
	s.TakeIndexes(rebuilt)
	if !s.Sealed {
		return nil, nil
	}
	return s, nil
}

// walkFailed is readFailed for work without mu, which can also find the log closed, short of
// descriptors, or renamed.
func (l *Log) walkFailed(err error) error {
	switch {
	case err == nil, segment.IsDamage(err):
	case !isOperational(err):
		return err
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("%w: %w", protocol.ErrKafkaStorageError, err)
	}
	return l.readFailed(err)
}
