package storage

import "github.com/klamm/klamm/internal/base/assert"

// assertOrderLocked checks the order of the log's offsets, segments and leader epochs. Call it after a change
// of those has succeeded.
func (l *Log) assertOrderLocked() {
	if !assert.IsEnabled {
		return
	}
	switch active := l.activeLocked(); {
	case l.logStart > l.leo:
		assert.Failf("%s has the log start offset %d, above its log end offset %d", l.path, l.logStart, l.leo)
	case l.flushedTo > l.leo:
		assert.Failf("%s has the recovery point %d, above its log end offset %d", l.path, l.flushedTo, l.leo)
	case active.Size > 0 && active.Next > l.leo: // An empty segment can begin after a gap.
		assert.Failf("%s has the log end offset %d, but its active segment ends at %d", l.path, l.leo, active.Next)
	}
	for i := 1; i < len(l.segments); i++ {
		if before, s := l.segments[i-1], l.segments[i]; s.Base <= before.Base {
			assert.Failf("%s has segment %d after segment %d", l.path, s.Base, before.Base)
		}
	}
	for i := 1; i < len(l.epochs.Entries); i++ {
		if before, e := l.epochs.Entries[i-1], l.epochs.Entries[i]; e.Epoch <= before.Epoch || e.Start <= before.Start {
			assert.Failf("%s has leader epochs that do not increase: %v", l.path, l.epochs.Entries)
		}
	}
}

// assertAppendLocked checks that an append continues the log. Call it before the write.
func (l *Log) assertAppendLocked(set appendSet) {
	if !assert.IsEnabled {
		return
	}
	if set.first < l.leo || set.next <= set.first {
		assert.Failf("%s has the log end offset %d, and appends the offsets from %d to %d", l.path, l.leo, set.first, set.next-1)
	}
}

// assertNewEndLocked also checks that a truncation or a recovery has left no leader epoch without records.
// A follower would otherwise report an epoch of which it has no record, and miss a divergence (KIP-101).
func (l *Log) assertNewEndLocked() {
	if !assert.IsEnabled {
		return
	}
	l.assertOrderLocked()
	// A log whose records are all deleted keeps the epoch of its last one, at the log start offset.
	if epochs := l.epochs.Entries; len(epochs) > 0 && epochs[len(epochs)-1].Start >= max(l.leo, l.logStart+1) {
		assert.Failf("%s has a leader epoch without records at its log end offset %d: %v", l.path, l.leo, epochs)
	}
}
