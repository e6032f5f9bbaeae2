// Package nodedirs keeps the list of a node's directories, and finds a configuration that leaves
// out data that the node has. Its checks take no lock and write nothing, so both a starting node
// and klamm config check make them.
package nodedirs

import (
	"encoding/json"
	"path/filepath"
	"slices"

	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/vfs"
)

// Dir is a directory that the node used at an earlier start.
type Dir struct {
	Path string // absolute; empty if only the metadata knows the directory
	ID   protocol.UUID
}

// List is the directories of one start, that of the metadata log first.
type List []Dir

// storedDir is a Dir in sidefile.Directories.
type storedDir struct {
	Path string `json:"path"`
	ID   string `json:"directoryId"`
}

// ReadList merges the lists in the given directories. An unreadable list is skipped,
// because the other directories have copies.
func ReadList(paths []string) List {
	var list List
	for _, path := range paths {
		for _, dir := range readOne(path) {
			if !list.Has(dir.ID) {
				list = append(list, dir)
			}
		}
	}
	return list
}

func readOne(path string) List {
	data, err := sidefile.Directories.Read(vfs.OS(), path)
	var stored []storedDir
	if err != nil || json.Unmarshal(data, &stored) != nil {
		return nil
	}
	var list List
	for _, dir := range stored {
		if id, err := protocol.ParseUUID(dir.ID); err == nil {
			list = append(list, Dir{Path: dir.Path, ID: id})
		}
	}
	return list
}

// Has reports whether the list has a directory ID.
func (l List) Has(id protocol.UUID) bool {
	return slices.ContainsFunc(l, func(d Dir) bool { return d.ID == id })
}

// Absolute returns the absolute form of a path, or the path if there is no working directory.
func Absolute(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		return abs
	}
	return path
}

// Save writes the list into a directory, unless that has it already.
func (l List) Save(path string) error {
	if slices.Equal(readOne(path), l) {
		return nil
	}
	var stored []storedDir
	for _, dir := range l {
		stored = append(stored, storedDir{Path: dir.Path, ID: dir.ID.String()})
	}
	data, err := json.Marshal(stored)
	if err != nil {
		return err
	}
	return sidefile.Directories.Replace(vfs.OS(), path, append(data, '\n'))
}
