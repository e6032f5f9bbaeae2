package vfs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/klamm/klamm/internal/base/scratch"
)

// ErrLocked is what Lock returns where somebody else holds the lock.
var ErrLocked = errors.New("locked by another process")

type osFS struct{}

const (
	filePermissions = 0o644
	dirPermissions  = 0o755
	// privatePermissions are for the metadata log and its snapshots, which hold
	// passwords and SCRAM keys.
	privatePermissions = 0o600
	privateDir         = "__cluster_metadata-0"
	// publicPrefix is that of the one file there that other users' tools can read, as in Kafka, and of
	// its temporary file.
	publicPrefix = "quorum-state"
)

// permissionsOf decides by the directory, so that no writer of the metadata log, such
// as a truncation or a repair, can forget to ask.
func permissionsOf(path string) fs.FileMode {
	if filepath.Base(filepath.Dir(path)) == privateDir && !strings.HasPrefix(filepath.Base(path), publicPrefix) {
		return privatePermissions
	}
	return filePermissions
}

// openWrite also closes to other users a private file that Kafka or an earlier release
// created, because it is about to receive new secrets.
func openWrite(path string, flags int) (*os.File, error) {
	mode := permissionsOf(path)
	f, err := openFile(path, flags, mode)
	if err != nil || mode != privatePermissions {
		return f, err
	}
	if info, err := f.Stat(); err == nil && info.Mode()&0o007 != 0 {
		_ = f.Chmod(info.Mode() &^ 0o007) // only the owner can, and the node must start regardless
	}
	return f, nil
}

func (osFS) Create(path string) (File, error) {
	return wrap(openWrite(path, os.O_RDWR|os.O_CREATE|os.O_TRUNC))
}

var _ WriteOnlyCreator = osFS{}

// CreateWriteOnly is Create for a caller that reads nothing back.
func (osFS) CreateWriteOnly(path string) (File, error) {
	return wrap(openWrite(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC))
}

func (osFS) Open(path string) (File, error) { return wrap(openFile(path, os.O_RDONLY, 0)) }

func (osFS) OpenWrite(path string) (File, error) {
	return wrap(openWrite(path, os.O_RDWR))
}

func (osFS) Stat(path string) (Info, error) {
	info, err := os.Stat(path)
	if err != nil {
		return Info{}, err
	}
	return Info{Size: info.Size(), IsDir: info.IsDir(), Modified: info.ModTime()}, nil
}

func (osFS) ReadDir(path string) ([]Entry, error) {
	dir, err := openFile(path, os.O_RDONLY|onlyDirectory, 0)
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	entries, err := dir.ReadDir(-1)
	if err != nil {
		return nil, err
	}
	out := make([]Entry, 0, len(entries))
	for _, e := range entries {
		isDir := e.IsDir()
		if e.Type()&os.ModeSymlink != 0 {
			// An operator may have moved a replica to another disk by a link.
			if info, err := os.Stat(path + string(os.PathSeparator) + e.Name()); err == nil {
				isDir = info.IsDir()
			}
		}
		out = append(out, Entry{Name: e.Name(), IsDir: isDir})
	}
	slices.SortFunc(out, func(a, b Entry) int { return strings.Compare(a.Name, b.Name) })
	return out, nil
}

func (osFS) Mkdir(path string) error      { return os.Mkdir(path, dirPermissions) }
func (osFS) Remove(path string) error     { return os.Remove(path) }
func (osFS) RemoveAll(path string) error  { return os.RemoveAll(path) }
func (osFS) Rename(from, to string) error { return os.Rename(from, to) }

func (osFS) SyncDir(path string) error {
	d, err := openFile(path, os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	err = scratch.Sync(d)
	closeErr := d.Close()
	if err == nil {
		err = closeErr
	}
	return err
}

type osFile struct{ *os.File }

func wrap(f *os.File, err error) (File, error) {
	if err != nil {
		return nil, err
	}
	return osFile{f}, nil
}

func (f osFile) Size() (int64, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

func (f osFile) Sync() error {
	if scratch.Contains(f.Name()) {
		return nil
	}
	return f.syncData()
}

func (f osFile) OS() *os.File { return f.File }
