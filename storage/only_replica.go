package storage

import (
	"errors"
	"slices"

	"github.com/klamm/klamm/storage/internal/damage"
)

// Readers stop at a suspected range and at missing first segments, because another replica may have
// the records. The only replica of a partition has nobody to wait for.

var errOnlyReplica = errors.New("the partition has no other replica")

// SetOnlyReplica says whether the partition has no other replica. While it has none, readers skip a gap
// that may be harmless without waiting for a Repair.
func (l *Log) SetOnlyReplica(only bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.damage.onlyReplica = only
	for s, ranges := range l.damage.ranges {
		l.damage.ranges[s] = l.maybeDismissSuspectedLocked(ranges)
	}
}

// IsOnlyReplica returns the value of the last SetOnlyReplica.
func (l *Log) IsOnlyReplica() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.damage.onlyReplica
}

// maybeDismissSuspectedLocked returns the ranges without the suspected ones, if no replica could confirm them.
func (l *Log) maybeDismissSuspectedLocked(ranges []damage.Range) []damage.Range {
	if !l.damage.onlyReplica {
		return ranges
	}
	return slices.DeleteFunc(slices.Clone(ranges), func(r damage.Range) bool {
		if r.Suspected {
			l.warnUnconfirmedLocked(r, errOnlyReplica)
		}
		return r.Suspected
	})
}

// MissingStart returns the offsets at the start of the log of which no bytes are left; to is exclusive.
// The range is empty for a tiered log, because remote storage may have the records.
func (l *Log) MissingStart() (from, to int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	from = l.logStart
	if l.tieredLocked() {
		return from, from
	}
	if d := l.start.dropped; d != nil && d.newestMs == unknownAge { // a full volume has kept them from being listed
		from = l.decidedStartLocked()
	}
	return from, l.missingStartEndLocked()
}
