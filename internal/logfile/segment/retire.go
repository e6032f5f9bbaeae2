package segment

import (
	"path/filepath"
	"strings"

	"github.com/klamm/klamm/internal/logfile/durable"
	"github.com/klamm/klamm/storage/vfs"
)

// retiredSuffix ends with that of the files which every start removes, Kafka's too.
const retiredSuffix = LogSuffix + ".truncated" + DeletedSuffix

// RetireFiles is RemoveFiles, but only renames the large file. RemoveRetired must follow.
func RetireFiles(fsys vfs.FS, dir string, base int64) error {
	if err := RemoveIndexFiles(fsys, dir, base); err != nil {
		return err
	}
	path := filepath.Join(dir, FileName(base, LogSuffix))
	if fsys.Rename(path, filepath.Join(dir, FileName(base, retiredSuffix))) != nil {
		return durable.Remove(fsys, path) // a full volume may have no room for the longer name
	}
	return nil
}

// RemoveRetired removes the files that RetireFiles has left in a directory.
func RemoveRetired(fsys vfs.FS, dir string) error {
	entries, err := fsys.ReadDir(dir)
	for _, e := range entries {
		if err == nil && strings.HasSuffix(e.Name, retiredSuffix) {
			err = durable.Remove(fsys, filepath.Join(dir, e.Name))
		}
	}
	return err
}
