package kept

import (
	"errors"
	"io/fs"
	"path/filepath"
	"strings"
	"time"

	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/storage/vfs"
)

// SetAside moves all files of the log in dir into a new copy, including the Raft store. It reads none of them, so they
// may be corrupt. It calls prepare once the reason is durable, and before the first file moves. Without files, it
// makes no copy and returns "".
func SetAside(fsys vfs.FS, dir, reason string, now time.Time, prepare func() error) (path string, _ error) {
	entries, err := fsys.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	var names []string
	for _, e := range entries {
		if !strings.HasPrefix(e.Name, prefix) && e.Name != sidefile.Ballast.Name {
			names = append(names, e.Name)
		}
	}
	if len(names) == 0 {
		return "", prepare()
	}
	path = filepath.Join(dir, prefix+now.UTC().Format(timeLayout))
	if err := fsys.Mkdir(path); err != nil {
		return "", err
	}
	err = errors.Join(writeFile(fsys, sidefile.KeptReason.Path(path), strings.NewReader(reason+"\n")), fsys.SyncDir(path), fsys.SyncDir(dir))
	if err != nil {
		return "", err
	}
	if err := prepare(); err != nil {
		return "", err
	}
	for _, name := range names {
		if err := fsys.Rename(filepath.Join(dir, name), filepath.Join(path, name)); err != nil {
			return "", err
		}
	}
	return path, errors.Join(fsys.SyncDir(path), fsys.SyncDir(dir))
}
