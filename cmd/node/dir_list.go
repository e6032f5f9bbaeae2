package node

import (
	"encoding/json"
	"path/filepath"
	"slices"

	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// knownDir is a directory that the node used at an earlier start.
type knownDir struct {
	Path string // absolute; empty if only the metadata knows the directory
	ID   protocol.UUID
}

type dirList []knownDir

// storedDir is a knownDir in sidefile.Directories.
type storedDir struct {
	Path string `json:"path"`
	ID   string `json:"directoryId"`
}

// readDirList merges the lists in the given directories. An unreadable list is skipped,
// because the other directories have copies.
func readDirList(paths []string) dirList {
	var list dirList
	for _, path := range paths {
		for _, dir := range readOneDirList(path) {
			if !list.has(dir.ID) {
				list = append(list, dir)
			}
		}
	}
	return list
}

func readOneDirList(path string) dirList {
	data, err := sidefile.Directories.Read(vfs.OS(), path)
	var stored []storedDir
	if err != nil || json.Unmarshal(data, &stored) != nil {
		return nil
	}
	var list dirList
	for _, dir := range stored {
		if id, err := protocol.ParseUUID(dir.ID); err == nil {
			list = append(list, knownDir{Path: dir.Path, ID: id})
		}
	}
	return list
}

func (l dirList) has(id protocol.UUID) bool {
	return slices.ContainsFunc(l, func(d knownDir) bool { return d.ID == id })
}

// saveDirList records the node's current directories. A failure, as on a full disk, does not
// stop the start.
func (n *node) saveDirList() {
	list := listOf(n.Dirs)
	var stored []storedDir
	for _, dir := range list {
		stored = append(stored, storedDir{Path: dir.Path, ID: dir.ID.String()})
	}
	for _, dir := range n.Dirs {
		if !isOnline(dir) || slices.Equal(readOneDirList(dir.Path()), list) {
			continue
		}
		data, err := json.Marshal(stored)
		if err == nil {
			err = sidefile.Directories.Replace(vfs.OS(), dir.Path(), append(data, '\n'))
		}
		if err != nil {
			n.Log.Warn().Err(err).Str("path", dir.Path()).Msg("cannot record the node's directories; the next start may not notice that one is missing")
		}
	}
}

func listOf(dirs []*storage.Dir) dirList {
	var list dirList
	for _, dir := range dirs {
		list = append(list, knownDir{Path: absolute(dir.Path()), ID: dir.ID()})
	}
	return list
}

// absolute returns the absolute form of a path, or the path if there is no working directory.
func absolute(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		return abs
	}
	return path
}
