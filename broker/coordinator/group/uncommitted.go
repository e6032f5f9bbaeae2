package group

import (
	"slices"
	"sort"
	"time"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/protocol"
)

// A shard refuses further commits once this many changes wait, and the oldest has waited this long. They
// would time out as well, and nothing else ends their growth while a follower and the controllers are down.
const (
	maxUncommittedChanges = 10_000
	maxUncommittedAge     = 5 * time.Second
)

// changesPerDrop is how many changes gather before the committed ones are dropped, unless a read needs that
// sooner. To ask the partition at each event would cost 1% of a commit's CPU time.
const changesPerDrop = 64

// maxIdleChanges bounds the memory that a shard keeps for its next changes.
const maxIdleChanges = 256

// uncommittedOffsets remembers what the uncommitted records have replaced in the offsetStore, so
// that a read need not wait for them. The zero value takes every record as committed.
type uncommittedOffsets struct {
	isCommitted func(recordOffset int64) bool
	// changes are in the order of the log. They are numbered from 1, and dropped counts those that were committed.
	changes []offsetChange
	dropped int
	// newest has the number of each group's last change.
	newest map[string]int
	// unknown has the groups that were changed by records which the load has found uncommitted. An earlier
	// leader may have acknowledged those records, which end at lastUnknown.
	unknown     map[string]bool
	lastUnknown int64
}

// offsetChange is what one record has replaced.
type offsetChange struct {
	offsetName
	recordOffset, timestampMs int64
	replaced                  storedOffset
	// endsPending is set if the record has committed or superseded an offset of a transaction.
	endsPending bool
	// earlier is the number of the group's change before this one, or 0.
	earlier int
}

// storedOffset is an offset or its absence.
type storedOffset struct {
	offset
	exists bool
}

var _ coordinator.CommitTracker = (*Machine)(nil)

// TrackCommits implements coordinator.CommitTracker.
func (m *Machine) TrackCommits(isCommitted func(offset int64) bool) {
	m.uncommitted = uncommittedOffsets{isCommitted: isCommitted, newest: make(map[string]int), unknown: make(map[string]bool)}
}

// noteChange must be called before a record changes a stored offset, and its pending offsets.
func (m *Machine) noteChange(name offsetName, rec coordinator.Record) {
	u := &m.uncommitted
	switch {
	case u.isCommitted == nil:
	case !m.loadedAt.IsZero():
		change := offsetChange{offsetName: name, recordOffset: rec.Offset, timestampMs: rec.TimestampMs, earlier: u.newest[name.group]}
		change.replaced.offset, change.replaced.exists = m.offsets.of(name.group)[name.Topic][name.Partition]
		change.endsPending = len(m.pending.of(name)) > 0
		u.changes = append(u.changes, change)
		u.newest[name.group] = u.dropped + len(u.changes)
	case !u.isCommitted(rec.Offset):
		u.unknown[name.group], u.lastUnknown = true, rec.Offset
	}
}

// dropCommitted forgets the changes that have been committed.
func (u *uncommittedOffsets) dropCommitted() {
	if len(u.unknown) > 0 && u.isCommitted(u.lastUnknown) {
		u.unknown = nil
	}
	if len(u.changes) == 0 || !u.isCommitted(u.changes[0].recordOffset) {
		return
	}
	committed := sort.Search(len(u.changes), func(i int) bool { return !u.isCommitted(u.changes[i].recordOffset) })
	for _, change := range u.changes[:committed] {
		if u.dropped++; u.newest[change.group] == u.dropped {
			delete(u.newest, change.group)
		}
	}
	u.changes = slices.Delete(u.changes, 0, committed)
	if len(u.changes) == 0 && cap(u.changes) > maxIdleChanges {
		u.changes = nil
	}
}

// committedValues returns the committed values of a group's offsets that have uncommitted changes, and
// whether any of those changes ends a pending offset.
func (u *uncommittedOffsets) committedValues(group string) (values map[protocol.TopicPartition]storedOffset, endsPending bool) {
	for number := u.newest[group]; number > u.dropped; {
		change := &u.changes[number-u.dropped-1]
		if values == nil {
			values = make(map[protocol.TopicPartition]storedOffset)
		}
		values[change.TopicPartition], number = change.replaced, change.earlier
		endsPending = endsPending || change.endsPending
	}
	return values, endsPending
}

// isStuck reports whether further commits must be refused.
func (u *uncommittedOffsets) isStuck(now time.Time) bool {
	return len(u.changes) >= maxUncommittedChanges && now.Sub(time.UnixMilli(u.changes[0].timestampMs)) >= maxUncommittedAge
}
