package offline

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/system"
	"github.com/klamm/klamm/internal/node/kept"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// MetadataReset lets a stopped node fetch the metadata from the quorum again. The node keeps its replicas, and its old
// log becomes a kept copy. A controller forgets its votes, so it returns under a new directory ID, as a new voter.
type MetadataReset struct {
	Node      protocol.NodeID `json:"node"`
	ClusterID string          `json:"clusterId"`
	// Directory holds the metadata log. Formats is set if it is empty, as on a new disk.
	Directory string `json:"directory"`
	Formats   bool   `json:"formats"`
	// NeedsVote is set for a controller that does not get its vote back by itself.
	NeedsVote bool `json:"needsVote"`
	Applied   bool `json:"applied"`
	// KeptCopy is where Apply has moved the old log. It is empty if there was none.
	KeptCopy string `json:"keptCopy"`

	cfg     *config.Config
	oldID   protocol.UUID
	unlocks []func()
}

// MetadataResetOptions configure OpenMetadataReset.
type MetadataResetOptions struct {
	// NewDisk confirms that an empty log directory is a new disk, and not the mount point of one with replicas.
	NewDisk bool
}

// OpenMetadataReset locks a node's directories until Close, and checks that it can rejoin its quorum. It changes nothing.
func OpenMetadataReset(cfg *config.Config, o MetadataResetOptions) (*MetadataReset, error) {
	r := &MetadataReset{Node: cfg.Node.ID, Directory: cfg.Dirs.Metadata, NeedsVote: cfg.Node.IsController && len(cfg.Quorum.Controllers) == 0, cfg: cfg}
	err := r.lockDirs()
	if err == nil && r.Formats && !o.NewDisk && cfg.Node.IsBroker && slices.Contains(cfg.Dirs.Log, r.Directory) {
		err = fmt.Errorf("%s is empty, but is a directory for replicas too; mount its disk, or if that is lost with its replicas, add --new-disk", r.Directory)
	}
	if err == nil && cfg.Node.IsController {
		err = r.checkQuorum()
	}
	if err != nil {
		r.Close()
		return nil, err
	}
	return r, nil
}

// Close unlocks the directories.
func (r *MetadataReset) Close() {
	for _, unlock := range r.unlocks {
		unlock()
	}
	r.unlocks = nil
}

// lockDirs takes the cluster ID from the directories that the node still has.
func (r *MetadataReset) lockDirs() error {
	for _, dir := range r.cfg.Dirs.All() {
		state, err := InspectDir(dir)
		switch isMetadata := dir == r.Directory; {
		case !isMetadata && (err != nil || state.Kind != DirFormatted):
			continue // its disk may only be unmounted, and the node's start reports it
		case err != nil:
			return err
		case state.Kind == DirEmpty:
			r.Formats = true
			continue
		case isMetadata:
			r.oldID = state.Meta.DirectoryID
		}
		// A lost raft.db is no obstacle here.
		if err := errors.Join(checkDir(r.cfg, dir, state, Invocation{Migrating: true}), checkOwner(dir)); err != nil {
			return err
		}
		if r.ClusterID != "" && state.Meta.ClusterID != r.ClusterID {
			return fmt.Errorf("%s belongs to cluster %s, and another directory of the node to %s", dir, state.Meta.ClusterID, r.ClusterID)
		}
		unlock, err := Lock(dir)
		if err != nil {
			return err
		}
		r.ClusterID, r.unlocks = state.Meta.ClusterID, append(r.unlocks, unlock)
	}
	if r.ClusterID == "" {
		return errors.New("no directory of the node is formatted; mount its disks, or if they are lost, see docs/operate/runbook.md#a-dead-node")
	}
	return nil
}

// checkOwner keeps root from leaving files that the node's user could not write.
func checkOwner(dir string) error {
	info, err := os.Stat(dir)
	if err != nil {
		return err
	}
	if owner, ok := system.OwnerUnderRoot(info); ok {
		return fmt.Errorf("%s belongs to the user with the ID %d, so run the command as that user", dir, owner)
	}
	return nil
}

func (r *MetadataReset) checkQuorum() error {
	switch {
	case isWholeQuorum(r.cfg):
		return fmt.Errorf("node %d is the only voter, so no other controller can give it the metadata; "+
			"if only its raft.db is damaged, run klamm metadata recover; if its log is lost, see docs/reference/snapshots.md#recover-from-a-broker", r.Node)
	case len(r.cfg.Quorum.Voters) > 0:
		return invalidf("%s has controller.quorum.voters, and a static quorum cannot replace a voter. Run klamm cluster feature upgrade kraft.version=1, "+
			"replace that key by controller.quorum.bootstrap.servers with the voters' addresses, and run this command again", r.cfg.File)
	}
	return nil
}

// Apply does the reset. The caller must have seen that the quorum works. After an interruption, it can be done again.
func (r *MetadataReset) Apply() error {
	fsys, now, isController := vfs.OS(), time.Now(), r.cfg.Node.IsController
	plan, err := newFormatPlan(r.cfg, FormatOptions{ClusterID: r.ClusterID, NoInitialControllers: true})
	if err != nil {
		return err
	}
	// The ID changes first, so that the node never has its old identity without its votes.
	reason := fmt.Sprintf("klamm storage reset-metadata has set it aside; the directory's ID was %s", r.oldID)
	r.KeptCopy, err = kept.SetAside(fsys, filepath.Join(r.Directory, MetadataLogDir), reason, now, func() error {
		if r.Formats || !isController {
			return nil
		}
		return storage.SetDirectoryID(fsys, r.Directory, plan.directory, now)
	})
	if err == nil && isController {
		err = writeBootstrap(fsys, r.Directory, plan)
	}
	if err == nil && r.Formats {
		err = storage.Format(fsys, r.Directory, storage.MetaProperties{ClusterID: r.ClusterID, NodeID: r.Node, DirectoryID: plan.directory}, now)
	}
	r.Applied = err == nil
	return err
}
