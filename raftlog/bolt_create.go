package raftlog

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/klamm/klamm/internal/logfile/durable"
	"github.com/klamm/klamm/internal/logfile/segment"
	"github.com/klamm/klamm/internal/logfile/sidefile"
)

// maxNewBoltBytes exceeds the size of a store without entries, whatever the page size.
const maxNewBoltBytes = 1 << 20

// createBolt creates an empty store. The file gets its name only after Bolt has synced it, so a power
// loss cannot leave a store that does not open.
func createBolt(path string) error {
	tmp := path + durable.TempSuffix
	if err := os.Remove(tmp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	db, err := openBoltStore(tmp)
	if err != nil {
		return err
	}
	if err := db.Close(); err != nil {
		return err
	}
	if err := os.Rename(tmp, path); err != nil {
		return err
	}
	return syncDir(filepath.Dir(path))
}

// isInterruptedCreation reports whether a store has only zeros, and nothing beside it shows that the node
// has voted or held metadata. Earlier releases created the store under its final name, so a power
// loss could leave that. It reports false if it cannot read the evidence.
func isInterruptedCreation(path string) bool {
	entries, err := os.ReadDir(filepath.Dir(path))
	if err != nil || slices.ContainsFunc(entries, showsUse) {
		return false
	}
	file, err := os.Open(path)
	if err != nil {
		return false
	}
	defer file.Close()
	data, err := io.ReadAll(io.LimitReader(file, maxNewBoltBytes))
	return err == nil && len(data) < maxNewBoltBytes && !slices.ContainsFunc(data, func(b byte) bool { return b != 0 })
}

// showsUse reports whether a file of the metadata log's directory is written only after the store's
// creation, or means that the log has had records.
func showsUse(e fs.DirEntry) bool {
	if base, isSegment := segment.ParseFileName(e.Name(), segment.LogSuffix); isSegment {
		info, err := e.Info()
		return err != nil || base > 0 || info.Size() > 0
	}
	return e.Name() == sidefile.RaftMark.Name || e.Name() == sidefile.QuorumState.Name
}
