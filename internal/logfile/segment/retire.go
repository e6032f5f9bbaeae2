package segment

import (
	"path/filepath"

	"github.com/klamm/klamm/internal/logfile/durable"
	"github.com/klamm/klamm/storage/vfs"
)

// retiredSuffix ends with that of the files which every start removes, Kafka's too.
const retiredSuffix = LogSuffix + ".truncated" + DeletedSuffix

// Retired holds the paths of log files that were only renamed, because removing large files takes long.
// The caller removes them.
type Retired []string

// Add is RemoveFiles, but it renames the log file and records the new path.
func (r *Retired) Add(fsys vfs.FS, dir string, base int64) error {
	if err := RemoveIndexFiles(fsys, dir, base); err != nil {
		return err
	}
	path, renamed := filepath.Join(dir, FileName(base, LogSuffix)), filepath.Join(dir, FileName(base, retiredSuffix))
	if fsys.Rename(path, renamed) != nil {
		return durable.Remove(fsys, path) // a full volume may have no room for the longer name
	}
	*r = append(*r, renamed)
	return nil
}
