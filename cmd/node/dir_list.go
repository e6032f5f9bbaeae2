package node

import (
	"github.com/klamm/klamm/cmd/internal/nodedirs"
	"github.com/klamm/klamm/storage"
)

// saveDirList records the node's current directories. A failure, as on a full disk, does not
// stop the start.
func (n *node) saveDirList() {
	list := listOf(n.Dirs)
	for _, dir := range n.Dirs {
		if !isOnline(dir) {
			continue
		}
		if err := list.Save(dir.Path()); err != nil {
			n.Log.Warn().Err(err).Str("path", dir.Path()).Msg("cannot record the node's directories; the next start may not notice that one is missing")
		}
	}
}

func listOf(dirs []*storage.Dir) nodedirs.List {
	var list nodedirs.List
	for _, dir := range dirs {
		list = append(list, nodedirs.Dir{Path: nodedirs.Absolute(dir.Path()), ID: dir.ID()})
	}
	return list
}
