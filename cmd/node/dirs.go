package node

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/klamm/klamm/cmd/internal/nodedirs"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// openDirs locks the node's directories, the metadata log's first, and checks that they
// belong to this node and to one cluster, and that none of its earlier data is left out.
func (n *node) openDirs() (err error) {
	defer func() {
		if err != nil {
			err = errors.Join(err, n.closeDirs())
			n.Dirs = nil
		}
	}()
	known := nodedirs.ReadList(n.Config.Dirs.All())
	for _, path := range n.Config.Dirs.All() {
		dir, err := n.openDir(path, known)
		if err != nil {
			return err
		}
		n.Dirs = append(n.Dirs, dir)
		if id := dir.MetaProperties().NodeID; id != n.Config.Node.ID {
			return fmt.Errorf("%s belongs to node %d (node.id in its meta.properties), and %s says node.id=%d", path, id, n.Config.File, n.Config.Node.ID)
		}
	}
	if err := storage.CheckDirs(n.Dirs); err != nil {
		return err
	}
	if dirs := n.LogDirs(); n.Config.Node.IsBroker && !slices.ContainsFunc(dirs, isOnline) {
		return fmt.Errorf("no log directory is usable: %w", dirs[0].Err())
	}
	n.ClusterID = n.Dirs[0].MetaProperties().ClusterID
	return n.checkEarlierData(known)
}

// openDir opens one directory. One that is unusable is taken offline, as in Kafka, unless it
// holds the metadata log. One that is unformatted or locked is a mistake, and stops the start.
func (n *node) openDir(path string, known nodedirs.List) (*storage.Dir, error) {
	dir, err := storage.OpenDir(vfs.OS(), path, time.Now())
	if err == nil || path == n.Config.Dirs.Metadata || errors.Is(err, storage.ErrNotFormatted) || errors.Is(err, vfs.ErrLocked) {
		return dir, err
	}
	n.Log.Error().Err(err).Str("path", path).Msg("log directory is unusable; its replicas are offline until it is repaired and the node restarts")
	meta := n.Dirs[0].MetaProperties()
	meta.DirectoryID = protocol.NewUUID()
	if i := slices.IndexFunc(known, func(d nodedirs.Dir) bool { return d.Path == nodedirs.Absolute(path) }); i >= 0 {
		meta.DirectoryID = known[i].ID
	}
	return storage.OfflineDir(vfs.OS(), path, meta, err), nil
}

func isOnline(dir *storage.Dir) bool { return dir.Err() == nil }

func (n *node) closeDirs() error {
	var errs []error
	for _, dir := range n.Dirs {
		errs = append(errs, dir.Close())
	}
	return errors.Join(errs...)
}
