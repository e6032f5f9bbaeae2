package sharestate

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"github.com/klamm/klamm/broker/coordinator"
)

// snapshotBatchBytes is the size at which cold snapshots continue in another batch.
const snapshotBatchBytes = 256 << 10

func (m *Machine) pruneTimer() coordinator.Timer {
	return coordinator.Timer{Key: "prune", After: m.cfg.PruneInterval, Event: pruneDue{}}
}

func (m *Machine) coldSnapshotTimer() coordinator.Timer {
	return coordinator.Timer{Key: "cold", After: m.cfg.ColdSnapshotInterval, Event: coldSnapshotDue{}}
}

// The log is pruned ahead of the interval once the new records exceed both of these, because a takeover
// replays them all. The second bounds the share of the snapshots in the writes.
const (
	minRecordsPerPrune       = 50_000
	recordsPerSharePartition = 4
)

// fullSnapshotDue is the event after many writes.
type fullSnapshotDue struct{}

// countWrites counts the records of a request. It returns a timer if the log has outgrown the state.
func (m *Machine) countWrites(records int) []coordinator.Timer {
	m.written += records
	if m.written < max(minRecordsPerPrune, recordsPerSharePartition*len(m.entries)) {
		return nil
	}
	m.written = 0
	return []coordinator.Timer{{Key: "full", After: time.Millisecond, Event: fullSnapshotDue{}}}
}

// snapshotAll makes all earlier records obsolete, and brings the next pruning forward.
func (m *Machine) snapshotAll(now time.Time) coordinator.Outcome {
	out := m.snapshots(now.UnixMilli(), m.sortedKeys(func(_ Key, e *entry) bool { return !e.undecodable }))
	prune := m.pruneTimer()
	prune.After = time.Millisecond
	out.Timers = []coordinator.Timer{prune}
	return out
}

func (m *Machine) sortedKeys(match func(Key, *entry) bool) []Key {
	var keys []Key
	for key, e := range m.entries {
		if match(key, e) {
			keys = append(keys, key)
		}
	}
	slices.SortFunc(keys, func(a, b Key) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), bytes.Compare(a.TopicID[:], b.TopicID[:]), cmp.Compare(a.Index, b.Index))
	})
	return keys
}

func (m *Machine) removeDeletedTopics() coordinator.Outcome {
	out := coordinator.Outcome{Split: true}
	for _, key := range m.sortedKeys(func(key Key, _ *entry) bool { return !m.cfg.Exists(key.Partition) }) {
		out.Records = append(out.Records, tombstone(key))
	}
	return out
}

// prune has the records deleted that no state depends on. It first repeats the removal of
// deleted topics, whose append may have failed.
func (m *Machine) prune() coordinator.Outcome {
	offset, prune := m.lastOffset, m.cfg.Prune
	for _, e := range m.entries {
		offset = min(offset, e.snapshotOffset)
	}
	out := m.removeDeletedTopics()
	out.Timers = []coordinator.Timer{m.pruneTimer()}
	if offset > 0 {
		out.AfterCommit = func(coordinator.Shard) { prune(offset) }
	}
	return out
}

// coldKeys returns the share partitions whose snapshots are old. It returns none if nothing
// has changed since the last cold snapshots, so that an idle log does not grow. A barrier counts as a
// change, because only a later snapshot lets it be pruned.
func (m *Machine) coldKeys(now time.Time) []Key {
	changed, cold := false, now.Add(-m.cfg.ColdSnapshotInterval).UnixMilli()
	keys := m.sortedKeys(func(_ Key, e *entry) bool {
		changed = changed || (!e.undecodable && (e.updates > 0 || e.createMs == e.writeMs || e.snapshotOffset < m.barrierOffset))
		return e.writeMs <= cold && !e.undecodable
	})
	if !changed {
		return nil
	}
	return keys
}

// snapshots writes the current state of keys again.
func (m *Machine) snapshots(nowMs int64, keys []Key) coordinator.Outcome {
	out := coordinator.Outcome{Mandatory: true}
	for size := 0; len(keys) > 0 && size < snapshotBatchBytes; keys = keys[1:] {
		next := *m.entries[keys[0]]
		next.snapshotEpoch, next.writeMs = next.snapshotEpoch+1, nowMs
		r := snapshotRecord(keys[0], &next)
		out.Records, size = append(out.Records, r), size+len(r.Key)+len(r.Value)
	}
	if len(keys) > 0 {
		out.Then = func(err error) coordinator.Outcome {
			if err != nil {
				return coordinator.Outcome{}
			}
			return m.snapshots(nowMs, keys)
		}
	}
	return out
}
