package quorum

import (
	"github.com/klamm/klamm/raftlog"
	"github.com/klamm/klamm/storage"
)

// syncingSnapshots syncs the metadata log before Raft creates a snapshot. A start takes the log for synced up to the
// newest checkpoint, also if that has come from the leader.
type syncingSnapshots struct {
	raftlog.SnapshotStore
	log *storage.Log
}

func (s syncingSnapshots) Create(meta raftlog.SnapshotMeta) (raftlog.SnapshotSink, error) {
	if err := s.log.Flush(s.log.LEO()); err != nil {
		return nil, err
	}
	return s.SnapshotStore.Create(meta)
}
