package migrate

import (
	"errors"
	"os"
	"slices"
	"time"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/metadata/replay"
	"github.com/klamm/klamm/metadata/snapshot"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/raftlog"
	"github.com/klamm/klamm/storage/vfs"
)

// Revert prepares the directories of a stopped node for Kafka. It abandons an incomplete
// migration, and otherwise keeps all metadata that klamm has written since. After an error or
// a crash, it can be repeated.
func Revert(cfg *config.Config) (*Result, error) { return revert(cfg, nil) }

func revert(cfg *config.Config, afterChange func() error) (*Result, error) {
	w, err := openWorkspace(cfg, afterChange)
	if err != nil {
		return nil, err
	}
	defer w.close()
	result := &Result{Node: int32(cfg.Node.ID)}
	switch {
	case !cfg.Node.IsController:
		if err := w.checkNoOwnFeature(); err != nil {
			return nil, err
		}
		return result, nil
	case w.state == nil || w.state.isRevert():
	case w.state.Phase == offered || w.state.Phase == staged:
		result.Changed, result.EndOffset = true, w.state.Status.Log.EndOffset
		return result, w.abandon()
	default:
		if err := w.install(); err != nil {
			return nil, err
		}
		result.Changed = true
	}
	if w.state == nil {
		if converted, err := w.hasRaftStore(); err != nil {
			return nil, err
		} else if !converted {
			return result, nil
		}
		if err := w.checkNoOwnFeature(); err != nil {
			return nil, err
		}
		if w.state, err = w.describe(); err != nil {
			return nil, err
		}
		if err := os.RemoveAll(w.path(klammBackup)); err != nil {
			return nil, err
		}
		if err := w.beginRevert(); err != nil {
			return nil, err
		}
	}
	if err := w.export(); err != nil {
		return nil, err
	}
	result.Changed, result.EndOffset, result.Backup = true, w.state.Status.Log.EndOffset, w.path(klammBackup)
	return result, nil
}

// abandon unfreezes a log that is still as Kafka left it.
func (w *workspace) abandon() error {
	w.state.Status.Plan = nil
	if err := w.advance(offered); err != nil {
		return err
	}
	if err := os.RemoveAll(w.path(stagingDir)); err != nil {
		return err
	}
	if w.state.Original == nil {
		return os.Remove(w.path(sidefile.QuorumState.Name))
	}
	return w.replaceState(w.state.Original)
}

// beginRevert keeps klamm from starting, once it is known that the Raft store can be read.
func (w *workspace) beginRevert() error {
	stored, _, _, err := w.readRaftStore()
	if err != nil {
		return err
	}
	w.state.Status.Epoch = max(w.state.Status.Epoch, protocol.ControllerEpoch(stored.Term))
	return w.advance(reverting)
}

// readRaftStore returns the newest snapshot, which may be zero, and the entries after it.
func (w *workspace) readRaftStore() (stored *raftlog.Stored, newest raftlog.SnapshotMeta, entries []raftlog.Entry, err error) {
	if newest, _, _, err = snapshot.Newest(vfs.OS(), w.dir); err != nil {
		return nil, newest, nil, err
	}
	stored, err = raftlog.ReadStored(w.dir, newest, func(e raftlog.Entry) error {
		entries = append(entries, e)
		return nil
	})
	return stored, newest, entries, err
}

// export leaves a metadata log and a quorum-state with all that Raft has promised.
func (w *workspace) export() error {
	if w.state.Phase == reverting {
		if err := errors.Join(withLog(w.dir, w.appendEntries), w.afterChange()); err != nil {
			return err
		}
		if err := w.advance(exported); err != nil {
			return err
		}
	}
	isRaft := func(name string) bool { return raftlog.IsStoreFile(name) || snapshot.IsSidecar(name) }
	if err := w.move(w.dir, w.path(klammBackup), isRaft); err != nil {
		return err
	}
	// The vote of the last term is not carried over, so that term must be over.
	return w.state.Status.writeElection(w.dir, w.state.Status.Epoch+1)
}

// appendEntries appends the entries that a voter has stored but not applied. They may be
// committed without its knowledge. If they are not, Kafka's next leader truncates them.
func (w *workspace) appendEntries(replayer *replay.Replayer, snapshots *snapshot.Store) error {
	stored, newest, entries, err := w.readRaftStore()
	if err != nil || !slices.Contains(stored.Voters, w.meta.NodeID) {
		return err
	}
	if newest.Index > 0 {
		_, content, err := snapshots.Open(newest.ID)
		if err != nil {
			return err
		}
		if err := errors.Join(replayer.Restore(newest, content), content.Close()); err != nil {
			return err
		}
	}
	if _, err := replayer.Apply(entries); err != nil {
		return err
	}
	// A leader's term begins with an entry of Raft's own, which can commit earlier ones and is not
	// a record. The leader's first record stands in for it, so that this log wins the same elections.
	end, epoch := replayer.End()
	if term := protocol.ControllerEpoch(stored.LastTerm); end > 0 && term > protocol.ControllerEpoch(epoch) {
		first := record.EncodeControlBatch([]record.Control{&record.LeaderChange{LeaderID: stored.Voted, Voters: stored.Voters}}, end, term, time.Now().UnixMilli())
		if err := replayer.Append(first); err != nil {
			return err
		}
	}
	w.state.Status.Log.EndOffset, _ = replayer.End()
	return nil
}
