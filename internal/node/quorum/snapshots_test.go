package quorum

import (
	"testing"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/raftlog"
	"github.com/klamm/klamm/storage/vfs"
)

func TestLogIsSyncedBeforeRaftReceivesASnapshot(t *testing.T) {
	t.Parallel()
	n := newTestNode(t, 1)
	bootstrapFrom(n)
	n.format(asStandalone)
	n.start()
	n.awaitCaughtUp()
	store, err := snapshot.OpenStore(vfs.NewMem(), "/", zerolog.Nop())
	check(t, err)
	log := n.Metadata.Log
	end := log.LEO()
	_, err = syncingSnapshots{store, log}.Create(raftlog.SnapshotMeta{Index: 100, Term: 9})
	if check(t, err); end == 0 || log.FlushedTo() < end {
		t.Errorf("the log is synced up to offset %d of %d", log.FlushedTo(), end)
	}
}
