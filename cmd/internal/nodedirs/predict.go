package nodedirs

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/logfile/dirname"
	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/metadata/inspect"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/raftlog"
	"github.com/klamm/klamm/storage/vfs"
)

// This file predicts what a start finds only when it opens its stores. The node may be running.

// CheckNames refuses the directories in a broker's log directories that are no replicas, including
// those that the format of a nested directory will create.
func CheckNames(cfg *config.Config) error {
	if !cfg.Node.IsBroker {
		return nil
	}
	var errs []error
	for _, dir := range cfg.Dirs.Log {
		for _, other := range cfg.Dirs.All() {
			below, err := filepath.Rel(Absolute(dir), Absolute(other))
			if err != nil || below == "." || !filepath.IsLocal(below) {
				continue
			}
			name, _, _ := strings.Cut(below, string(filepath.Separator))
			if err := dirname.Check(filepath.Join(dir, name)); err != nil {
				return fmt.Errorf("%s lies within the log directory %s, so the start will fail: %w", other, dir, err)
			}
		}
		entries, _ := vfs.OS().ReadDir(dir) // the start takes an unreadable directory offline
		for _, e := range entries {
			if e.IsDir {
				errs = append(errs, dirname.Check(filepath.Join(dir, e.Name)))
			}
		}
	}
	return errors.Join(errs...)
}

// CheckVoters refuses static voters that differ from those in a controller's Raft store. The store
// of a running node is locked, so its quorum-state stands in for it.
func CheckVoters(cfg *config.Config) error {
	dir := filepath.Join(cfg.Dirs.Metadata, metadataLogName)
	voters := cfg.Quorum.Voters
	if len(voters) == 0 {
		voters = cfg.Quorum.Controllers
	}
	if hasStore, _ := sidefile.RaftStore.Exists(vfs.OS(), dir); !hasStore || !cfg.Node.IsController || len(voters) == 0 {
		return nil
	}
	var configured []protocol.NodeID
	for _, v := range voters {
		configured = append(configured, v.ID)
	}
	slices.Sort(configured)
	agree := func(stored []protocol.NodeID) bool {
		return len(stored) == 0 || slices.Equal(slices.Sorted(slices.Values(stored)), configured)
	}
	// quorum-state spares the usual case the reading of the log, but lags behind a recovery or an upgrade of the quorum.
	if election, written, _ := raftlog.ReadElection(dir); written && agree(election.Voters) {
		return nil
	}
	q, err := inspect.LoadQuorum(cfg.Dirs.Metadata)
	// Opening the log repairs or reports a fault. The store can show a dynamic quorum before the log does.
	if err != nil || q.Dynamic || (q.Store != nil && q.Store.HasChangedMembers) {
		return nil
	}
	stored := q.Voters
	if q.Store != nil {
		stored = q.Store.Voters
	}
	if agree(stored) {
		return nil
	}
	return fmt.Errorf("the configured voters %v are not those of the metadata log, %v: restore controller.quorum.voters or klamm.quorum.controllers; "+
		"docs/reference/quorum.md#ways-to-form-a-quorum describes how to change the voters", configured, stored)
}
