package raftlog

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// repairLog deletes the entries that the newest snapshot does not prove to be committed. It runs
// before Raft starts and whenever a snapshot is installed. The term and the vote are kept.
//
// An entry at or below the snapshot's index is known to be committed only if the log runs from it,
// without a gap, to an entry with the snapshot's index and term. The library keeps the others too.
// As a leader it would send them with its commit index, and a follower would apply an entry that
// was never committed. A conflicting entry at the snapshot's index also makes the leader resend the
// snapshot forever (#697).
//
// The library's MonotonicLogStore is no substitute: it also deletes acknowledged entries after a
// snapshot that does match, and it does not cover a crash.
func repairLog(logs *logStore, snaps *snapshotStore) (repaired bool, err error) {
	metas, err := snaps.store.List()
	if err != nil {
		return false, fmt.Errorf("list snapshots: %w", err)
	}
	if len(metas) == 0 {
		return false, nil
	}
	return logs.alignWith(metas[0])
}

// alignWith is repairLog for a given snapshot.
func (s *logStore) alignWith(snap SnapshotMeta) (repaired bool, err error) {
	stale, err := s.staleRanges(snap)
	if err != nil {
		return false, fmt.Errorf("raft store: compare the log with snapshot %s: %w", snap.ID, err)
	}
	for _, r := range stale {
		s.cache.reset()
		if err := s.write("repair the log", func() error { return s.db.DeleteRange(r[0], r[1]) }); err != nil {
			return false, err
		}
	}
	s.base.Store(&raft.Log{Index: snap.Index, Term: snap.Term, Type: raft.LogNoop})
	return len(stale) > 0, nil
}

// staleRanges returns the ranges to delete, ordered so that the evidence goes last and
// a repair that a crash interrupts is resumed.
func (s *logStore) staleRanges(snap SnapshotMeta) ([][2]uint64, error) {
	first, err := s.db.FirstIndex()
	if err != nil || first == 0 {
		return nil, err
	}
	last, err := s.db.LastIndex()
	if err != nil {
		return nil, err
	}
	for index := snap.Index; index >= first; index-- {
		var entry raft.Log
		switch err := s.read(index, &entry); {
		case errors.Is(err, raft.ErrLogNotFound), errors.Is(err, errCorrupt):
			// The snapshot replaces a corrupt entry too.
			return deleteRanges(first, min(index, last), false), nil
		case err != nil:
			return nil, err
		case index == snap.Index && entry.Term != snap.Term:
			return deleteRanges(first, last, true), nil
		}
	}
	return nil, nil
}

// installed repairs the log while Raft's main loop waits for a received snapshot to be
// restored. The library caches the position of its last entry, and prefers it to the
// snapshot's unless it is lower: in that case Raft must restart. It must also restart after
// a delayed snapshot that is older than the log, or it would look for the entries in between.
func (s *logStore) installed(snap SnapshotMeta) (restart bool, err error) {
	before, err := s.db.LastIndex()
	if err != nil {
		return false, fmt.Errorf("raft store: read the last index: %w", err)
	}
	first, err := s.db.FirstIndex()
	if err != nil {
		return false, fmt.Errorf("raft store: read the first index: %w", err)
	}
	repaired, err := s.alignWith(snap)
	return (repaired && before >= snap.Index) || first > snap.Index+1, err
}

// baseEntry returns a stand-in for the snapshot's last entry if the log starts right
// after it. The library looks there for the term before an append, and without it
// rejects every append that repeats or replaces the log's first entry. A leader never
// sends the stand-in, because it would need the entry before it.
func (s *logStore) baseEntry(index uint64) (raft.Log, bool) {
	base := s.base.Load()
	if base == nil || base.Index != index || index <= membershipIndex {
		return raft.Log{}, false
	}
	first, err := s.db.FirstIndex()
	return *base, err == nil && first == index+1
}
