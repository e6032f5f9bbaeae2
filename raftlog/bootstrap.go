package raftlog

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/klamm/klamm/internal/logfile/quorumstate"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/vfs"
)

// keyIdentity holds the store's owner, so that a copied file cannot vote in another node's name.
const keyIdentity = "Identity"

func (c *Config) identity() string {
	return fmt.Sprintf("node %d, directory %s, cluster %s", c.NodeID, c.DirectoryID, c.ClusterID)
}

// bootstrap writes the first entry of a new log, the membership, on every voter. The entry is
// written last, so a store is bootstrapped again after a crash at any point. The library's own
// order could leave a store that can be neither started nor bootstrapped.
//
// If a log exists, bootstrap checks that it belongs to this node and is not older than
// quorum-state. A voter that has lost its votes must not vote.
func bootstrap(cfg *Config, logs *logStore, stable *stableStore, snaps *snapshotStore) error {
	if err := begin(cfg, logs, stable, snaps); err != nil {
		return err
	}
	// Mark the directory last, so that a takeover that a crash interrupted is repeated.
	return createMark(cfg.FS, cfg.Dir, sidefile.RaftMark)
}

func begin(cfg *Config, logs *logStore, stable *stableStore, snaps *snapshotStore) error {
	last, err := logs.db.LastIndex()
	if err != nil {
		return fmt.Errorf("raft store: read the last index: %w", err)
	}
	metas, err := snaps.store.List()
	if err != nil {
		return fmt.Errorf("list snapshots: %w", err)
	}
	qs, _, err := quorumstate.Read(cfg.FS, cfg.Dir)
	if err != nil {
		return err
	}
	if last == 0 && (len(metas) == 0 || metas[0].Index <= inheritedIndex) {
		if !cfg.initial() {
			return prepareNonVoter(cfg, logs, stable, qs)
		}
		term, _ := stable.current()
		term = max(term, 1, uint64(cfg.SeedEpoch))
		inherited, err := inherit(cfg, snaps)
		if err != nil {
			return err
		}
		if !inherited {
			if err := refuseLostLog(cfg, logs); err != nil {
				return err
			}
		}
		first := uint64(membershipIndex)
		if inherited {
			first = inheritedIndex
			// A lone voter has only ever voted for itself.
			term = max(term, uint64(max(qs.LeaderEpoch, 0)))
		}
		if err := notBehind(qs, term); err != nil {
			return err
		}
		return makeLog(cfg, logs, stable, first, term)
	}
	switch owned, err := isOwn(cfg, logs); {
	case err != nil:
		return err
	case !owned:
		return errors.New("there are snapshots of a Raft log, but " + sidefile.RaftStore.Name + " is gone or new: its votes are lost")
	}
	term, _ := stable.current()
	if err := notBehind(qs, term); err != nil || len(metas) == 0 || last <= membershipIndex {
		return err
	}
	return dropFirstEntry(logs)
}

// dropFirstEntry deletes entry 1, which a snapshot covers. Earlier releases wrote it even when
// the log began with inherited state; see inheritedIndex.
func dropFirstEntry(logs *logStore) error {
	first, err := logs.db.FirstIndex()
	if err != nil || first != membershipIndex {
		return err
	}
	return logs.write("delete the first entry", func() error { return logs.db.DeleteRange(first, first) })
}

const movedAdvice = "To move a controller's metadata log, move its meta.properties with it (docs/reference/quorum.md#move-the-metadata-log)"

// isOwn reports whether the store has an owner. It fails if the owner is another node.
func isOwn(cfg *Config, logs *logStore) (bool, error) {
	owner, err := logs.db.Get([]byte(keyIdentity))
	switch {
	case isNotFound(err):
		return false, nil
	case err != nil:
		return false, fmt.Errorf("raft store: read its owner: %w", err)
	case string(owner) != cfg.identity():
		return false, fmt.Errorf("%s belongs to %s, but this is %s. %s", sidefile.RaftStore.Name, owner, cfg.identity(), movedAdvice)
	}
	return true, nil
}

// prepareNonVoter prepares the store of a node that is not yet a voter. Its log stays empty until a
// leader sends entries.
func prepareNonVoter(cfg *Config, logs *logStore, stable *stableStore, qs quorumstate.State) error {
	owned, err := isOwn(cfg, logs)
	if err != nil {
		return err
	}
	term, _ := stable.current()
	if err := notBehind(qs, term); err != nil || owned {
		return err
	}
	if marked, err := sidefile.RaftMark.Exists(cfg.FS, cfg.Dir); err != nil || marked {
		return errors.Join(err, errLostStore)
	}
	return own(cfg, logs)
}

func own(cfg *Config, logs *logStore) error {
	return logs.write("set the owner", func() error {
		return logs.db.Set([]byte(keyIdentity), []byte(cfg.identity()))
	})
}

// refuseLostLog refuses to create a log for several voters in a directory that already had one.
// That log was either this node's or Kafka's, and its votes are unknown here.
func refuseLostLog(cfg *Config, logs *logStore) error {
	if cfg.static() {
		return nil
	}
	owned, err := isOwn(cfg, logs)
	if err != nil || owned {
		return err
	}
	if marked, err := sidefile.RaftMark.Exists(cfg.FS, cfg.Dir); err != nil || marked {
		return errors.Join(err, errLostStore)
	}
	if cfg.Inherited == nil || len(cfg.Voters) == 1 {
		return nil
	}
	state, err := cfg.Inherited()
	if err != nil || state == nil {
		return err
	}
	state.Release()
	return errors.New("there is a metadata log of several voters, but no " + sidefile.RaftStore.Name + ": if Apache Kafka wrote it, run klamm storage migrate node")
}

// membershipIndex is the index of a log's first entry.
const membershipIndex = 1

// inheritedIndex is the index of the first entry of a log that begins with inherited state. Entry 1
// is missing, so a leader must send a new member the snapshot. Otherwise the member would apply the
// entries to an empty state.
const inheritedIndex = 2

// inherit writes the inherited state as the first snapshot, which also covers the membership entry.
// The log is created afterwards, so it never exists without that snapshot.
func inherit(cfg *Config, snaps *snapshotStore) (ok bool, err error) {
	// Voters that began with different states would diverge unnoticed, so a migration must have compared them.
	votersHaveSameState := len(cfg.Voters) == 1 || cfg.Agreed
	if cfg.Inherited == nil || !votersHaveSameState {
		return false, nil
	}
	state, err := cfg.Inherited()
	if err != nil || state == nil {
		return false, err
	}
	defer state.Release()
	if marked, err := sidefile.RaftMark.Exists(cfg.FS, cfg.Dir); err != nil || marked {
		return false, errors.Join(err, fmt.Errorf("%s is gone; it held the votes and possibly records that the metadata log lacks: "+
			"restore both from a copy, or remove %s too, to continue from the metadata log", sidefile.RaftStore.Name, sidefile.RaftMark.Name))
	}
	sink, err := snaps.store.Create(SnapshotMeta{
		Index:              inheritedIndex,
		Term:               1,
		Configuration:      raft.EncodeConfiguration(cfg.membership()),
		ConfigurationIndex: inheritedIndex,
	})
	if err == nil {
		if _, err = state.WriteTo(sink); err != nil {
			err = errors.Join(err, sink.Cancel())
		} else {
			err = sink.Close()
		}
	}
	if err != nil {
		return false, fmt.Errorf("take over a metadata log: %w", err)
	}
	return true, nil
}

// createMark durably creates a mark, unless it exists. Most starts therefore write nothing.
func createMark(fsys vfs.FS, dir string, mark sidefile.File) error {
	if exists, err := mark.Exists(fsys, dir); err != nil || exists {
		return err
	}
	return mark.Create(fsys, dir)
}

// notBehind refuses a store whose term is below the epoch in quorum-state. That file is written
// after Bolt, so such a store is an old copy or was recreated.
func notBehind(qs quorumstate.State, term uint64) error {
	if uint64(max(qs.LeaderEpoch, 0)) <= term {
		return nil
	}
	return fmt.Errorf("%s has epoch %d, but %s only %d: it was deleted or is an old copy, and its votes are lost",
		sidefile.QuorumState.Name, qs.LeaderEpoch, sidefile.RaftStore.Name, term)
}

func makeLog(cfg *Config, logs *logStore, stable *stableStore, first, term uint64) error {
	if err := own(cfg, logs); err != nil {
		return err
	}
	if err := stable.setTerm(term); err != nil {
		return err
	}
	return logs.write("append the membership", func() error {
		return logs.db.StoreLog(withChecksums([]*raft.Log{{
			Index: first,
			Term:  1,
			Type:  raft.LogConfiguration,
			Data:  raft.EncodeConfiguration(cfg.membership()),
		}})[0])
	})
}

// sameVoters refuses a configuration whose voters differ from those in the log. The voters of a
// static quorum could only be changed on all nodes together, while they are stopped.
func sameVoters(cfg *Config, log raft.Configuration, store Store) error {
	have := make(map[protocol.NodeID]bool)
	for _, s := range log.Servers {
		have[nodeOf(s.ID)] = s.Suffrage == raft.Voter
	}
	ok := len(have) == len(cfg.Voters)
	for _, v := range cfg.Voters {
		ok = ok && have[v.ID]
	}
	if ok {
		return nil
	}
	if changed, err := hasLeaderChangedMembers(store); err != nil || changed {
		return err
	}
	return fmt.Errorf("the configured voters %v are not those of the metadata log, %v: restore controller.quorum.voters or klamm.quorum.controllers; docs/reference/quorum.md#ways-to-form-a-quorum describes how to change the voters", ids(cfg.membership()), ids(log))
}

// hasLeaderChangedMembers reports whether the store has a membership that a leader appended, which shows that the quorum
// has become dynamic. The metadata log may not show that yet: it has only applied entries, and a power loss can take some.
func hasLeaderChangedMembers(store Store) (bool, error) {
	last, err := store.LastIndex()
	for index := last; err == nil && index > 0; index-- {
		var entry raft.Log
		if err = store.GetLog(index, &entry); err == nil && isLeadersMembership(&entry) {
			return true, nil
		}
	}
	if err != nil && !errors.Is(err, raft.ErrLogNotFound) {
		return false, fmt.Errorf("raft store: look for a change of the members: %w", err)
	}
	return false, nil
}

// isLeadersMembership is false for the first membership and for that of MakeLone, which have no time.
func isLeadersMembership(entry *raft.Log) bool {
	return entry.Type == raft.LogConfiguration && !entry.AppendedAt.IsZero()
}

func ids(c raft.Configuration) []raft.ServerID {
	var out []raft.ServerID
	for _, s := range c.Servers {
		out = append(out, s.ID)
	}
	return out
}
