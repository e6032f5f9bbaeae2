package node

import (
	"path/filepath"

	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// openMetadata releases the ballast, so that a full volume has room for a recovery, and opens the metadata log.
func (n *node) openMetadata() error {
	dir := filepath.Join(n.Config.Dirs.Metadata, metadataLogName)
	n.ballast = storage.NewBallast(vfs.OS(), dir, n.Log)
	if err := n.ballast.Release(); err != nil {
		return err
	}
	if err := n.OpenMetadata(vfs.OS(), dir); err != nil {
		return err
	}
	n.replayer.Store(n.Metadata.Replayer)
	return nil
}
