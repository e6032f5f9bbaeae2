package storage

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/klamm/klamm/internal/logfile/segment"
)

// A segment's largest timestamp decides time lookups, retention and the compaction lag. For a
// segment from before the start it is only a segment.Claim, until its first use confirms it.

func unconfirmed(s *segment.Segment) bool { return s.Claim != nil && s.Claim.Damage == nil }

// confirmMaxTimestamp settles a segment's claim, and rebuilds the indexes if it is wrong. The
// caller holds neither syncing nor mu.
func (l *Log) confirmMaxTimestamp(s *segment.Segment) error {
	l.confirming.Lock()
	defer l.confirming.Unlock()
	r, claim, err := l.openClaim(s)
	if r == nil {
		return err
	}
	defer r.Release()
	err = claim.Confirm(r)
	if !errors.Is(err, segment.ErrWrongIndex) {
		err = l.readFailed(err)
	} else if r.Size == 0 {
		claim.Entry, err = segment.Entry{Key: segment.NoTimestamp}, nil
	} else if err = l.rebuildIndexes(r.Base, err); err == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case s.Claim == nil || (s.Claim.End != 0 && *s.Claim != claim): // a truncation has replaced it
	case segment.IsDamage(err):
		s.Claim.Entry, s.Claim.Damage = claim.Entry, err
	case err != nil:
		return err
	default:
		s.Claim = nil
		if claim.Key > s.MaxTimestamp {
			s.MaxTimestamp, s.OffsetOfMax = claim.Key, s.Base+claim.Value
		}
	}
	return nil
}

// openClaim returns no reader if there is nothing left to confirm.
func (l *Log) openClaim(s *segment.Segment) (_ *segment.Reader, claim segment.Claim, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := l.segmentIndexLocked(s.Base)
	if err := l.usableLocked(); err != nil || i < 0 || l.segments[i] != s || !unconfirmed(s) {
		return nil, claim, err
	}
	if err := l.readyLocked(s); err != nil {
		return nil, claim, err
	}
	if claim = *s.Claim; claim.End == 0 {
		times, err := l.viewLocked(s, &s.Times, segment.TimeIndexSuffix)
		if err != nil {
			return nil, claim, err
		}
		defer times.Release()
		if claim, err = times.Claim(l.endLocked(i)); err != nil {
			return nil, claim, l.failLocked(fmt.Errorf("read time index of segment %d in %s: %w", s.Base, l.path, err))
		}
	}
	r, err := l.walkerLocked(i)
	return r, claim, err
}

// confirmAges prepares newestLocked for the segments from an offset up to the first that has
// a record newer than a time. The caller holds neither syncing nor mu.
func (l *Log) confirmAges(from, untilMs int64) error {
	for {
		var next *segment.Segment
		l.mu.Lock()
		for _, s := range l.segments[max(l.segmentIndexLocked(from), 0):] {
			if unconfirmed(s) {
				next, from = s, s.Base
			}
			if next != nil || s.MaxTimestamp > untilMs {
				break
			}
		}
		l.mu.Unlock()
		if next == nil {
			return nil
		}
		if err := l.confirmMaxTimestamp(next); err != nil {
			return err
		}
	}
}

// newestLocked returns the largest timestamp in a segment, or the time of its last write if
// it has none. A segment that confirmAges has not reached counts as new.
func (l *Log) newestLocked(s *segment.Segment) (int64, error) {
	newest, final := l.newestInMemoryLocked(s)
	if final {
		return newest, nil
	}
	info, err := l.fs.Stat(l.file(s.Base, segment.LogSuffix))
	if err != nil {
		return 0, l.failLocked(fmt.Errorf("stat segment %d of %s: %w", s.Base, l.path, err))
	}
	return max(newest, info.Modified.UnixMilli()), nil
}

// newestInMemoryLocked is the part of newestLocked that needs no disk access. Unless the result is
// final, the time of the last write counts too.
func (l *Log) newestInMemoryLocked(s *segment.Segment) (newest int64, final bool) {
	newest = s.MaxTimestamp
	switch {
	case unconfirmed(s):
		return math.MaxInt64, true
	case s.Claim != nil:
		newest = max(newest, s.Claim.Key) // a damaged segment must expire too
	case newest > segment.NoTimestamp:
		return newest, true
	}
	if s == l.installing {
		return math.MaxInt64, true // its name is missing, or still that of an older file
	}
	return newest, false
}

// extendedClaimLocked returns the unsealed segment, if any, whose time index has grown beyond
// an unconfirmed claim. Written like that, the new entries would hide a wrong claim permanently.
func (l *Log) extendedClaimLocked(activeToo bool) *segment.Segment {
	for _, s := range slices.Backward(l.segments) {
		if s.Sealed {
			break
		}
		exceedsClaim := unconfirmed(s) && s.MaxTimestamp > s.Claim.Key
		if exceedsClaim && (activeToo || s != l.activeLocked()) {
			return s
		}
	}
	return nil
}

// confirmExtendedClaim does in advance what lockForSealing would have to wait for.
func (l *Log) confirmExtendedClaim() error {
	l.mu.Lock()
	s := l.extendedClaimLocked(true)
	l.mu.Unlock()
	if s == nil {
		return nil
	}
	return l.confirmMaxTimestamp(s)
}

// lockForSealing locks syncing and mu once the time indexes on the heap can be written.
func (l *Log) lockForSealing(activeToo bool) {
	for failed := false; ; {
		l.syncing.Lock()
		l.mu.Lock()
		s := l.extendedClaimLocked(activeToo)
		if s == nil || failed {
			return
		}
		l.mu.Unlock()
		l.syncing.Unlock()
		failed = l.confirmMaxTimestamp(s) != nil // the caller finds a log that has failed
	}
}
