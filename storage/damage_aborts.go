package storage

import (
	"math"
	"slices"

	"github.com/klamm/klamm/internal/logfile/producer"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/storage/internal/damage"
	"github.com/klamm/klamm/storage/vfs"
)

// A transaction index from before the damage is the only record of the markers among the damaged batches. A start keeps
// it as far as it is complete: wholly after a clean shutdown, and up to the resume point after a crash. Otherwise the
// log is marked, so that a discard does not take a missing abort for a commit.

// readAborts returns the entries of a segment's transaction index, which may have no file. The suffix names that file.
func (l *Log) readAborts(base, end int64, suffix string, hasFile bool) ([]producer.AbortedTxn, error) {
	if !hasFile {
		return nil, nil
	}
	data, err := vfs.ReadFile(l.fs, l.file(base, suffix))
	if err != nil {
		return nil, err
	}
	return producer.ParseAbortedIn(data, base, end)
}

// keepAbortsLocked gives a recovered segment the entries of its old transaction index, and reports whether it has.
func (l *Log) keepAbortsLocked(s *segment.Segment, hasFile bool) bool {
	aborts, err := l.readAborts(s.Base, s.Next, segment.TxnIndexSuffix, hasFile)
	if err == nil {
		s.Aborted = aborts
	}
	return err == nil
}

// saveResumedAbortsLocked reads the aborts below a resume point, before recovery removes its index files.
func (l *Log) saveResumedAbortsLocked(point resumption) {
	if !point.isIndexed {
		return
	}
	suffix := segment.TxnIndexSuffix
	if !point.sealed {
		suffix += segment.OpenSuffix
	}
	if aborts, err := l.readAborts(point.base, math.MaxInt64, suffix, point.hasTxnIndex); err == nil {
		l.damage.resumedAborts = new(slices.DeleteFunc(aborts, func(t producer.AbortedTxn) bool { return t.LastOffset >= point.offset }))
	}
}

// takeResumedAbortsLocked gives those aborts to a recovered segment whose damage lies below the resume point, and reports whether it has.
func (l *Log) takeResumedAbortsLocked(s *segment.Segment, point resumption) bool {
	ranges := l.damage.ranges[s]
	if l.damage.resumedAborts == nil || s.Base != point.base || s.Next < point.offset {
		return false
	}
	if len(ranges) == 0 || ranges[len(ranges)-1].To > point.offset {
		return false
	}
	s.Aborted = *l.damage.resumedAborts
	return true
}

// noteReindexedLocked is called when a segment's transaction index is derived from its batches.
func (l *Log) noteReindexedLocked(s *segment.Segment) {
	if len(l.damage.ranges[s]) > 0 {
		l.damage.hasLostAborts = true
		_ = sidefile.LostAborts.CreateUnsynced(l.fs, l.path) // The sync that makes the new index durable covers it.
	}
}

// hasAllAborts reports whether the transaction indexes also have the aborts among the damaged batches.
func (l *Log) hasAllAborts() bool {
	isMarked, err := sidefile.LostAborts.Exists(l.fs, l.Path())
	l.mu.Lock()
	defer l.mu.Unlock()
	// A segment that is missing may have lost its index too.
	isMissing := func(r damage.Range) bool { return r.Start == r.End }
	return err == nil && !isMarked && !l.damage.hasLostAborts && !slices.ContainsFunc(l.damageLocked(), isMissing)
}

// maybeTrustAbortsAgain removes the mark of a log without damage, whose indexes the audits correct.
func (l *Log) maybeTrustAbortsAgain() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.usableLocked() == nil && len(l.damageLocked()) == 0 {
		l.damage.hasLostAborts = false
		_ = sidefile.LostAborts.RemoveUnsynced(l.fs, l.path) // A mark that stays only makes a later discard cautious.
	}
}
