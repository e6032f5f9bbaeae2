// Package recovered is the file by which "klamm metadata recover" tells the new quorum's first
// controller that committed metadata may be lost. The controller acts on it, because only the
// running node knows the state after the uncommitted end of the log.
package recovered

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/klamm/klamm/storage/vfs"
)

const name = "metadata-recovered"

// Mark durably creates the file in the metadata log's directory.
func Mark(dir string) error {
	if err := os.WriteFile(filepath.Join(dir, name), nil, 0o644); err != nil {
		return err
	}
	return vfs.OS().SyncDir(dir)
}

// IsMarked reports whether the file exists.
func IsMarked(dir string) (bool, error) {
	_, err := os.Stat(filepath.Join(dir, name))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// Clear removes the file. If a crash brings it back, the controller only repeats its work.
func Clear(dir string) error { return os.Remove(filepath.Join(dir, name)) }
