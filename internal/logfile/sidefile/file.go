package sidefile

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/klamm/klamm/internal/logfile/durable"
	"github.com/klamm/klamm/storage/vfs"
)

// LockName is Kafka's lock file in a log directory, which klamm locks in the same way.
const LockName = ".lock"

// File is one of the files in list.go.
type File struct {
	Name string
	In   Place
}

// Path returns the path of the file in a directory.
func (f File) Path(dir string) string { return filepath.Join(dir, f.Name) }

// Exists reports whether a directory has the file. It fails if it cannot tell.
func (f File) Exists(fsys vfs.FS, dir string) (bool, error) {
	_, err := fsys.Stat(f.Path(dir))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// IsAmong is Exists for a caller that has listed the directory already.
func (f File) IsAmong(entries []vfs.Entry) bool {
	return slices.Contains(entries, vfs.Entry{Name: f.Name})
}

// Read returns the content of the file. The error for a missing file is fs.ErrNotExist.
func (f File) Read(fsys vfs.FS, dir string) ([]byte, error) { return vfs.ReadFile(fsys, f.Path(dir)) }

// Create durably creates the file without content. It may exist already.
func (f File) Create(fsys vfs.FS, dir string) error {
	if err := f.CreateUnsynced(fsys, dir); err != nil {
		return err
	}
	return fsys.SyncDir(dir)
}

// CreateUnsynced is Create without the sync of the directory.
func (f File) CreateUnsynced(fsys vfs.FS, dir string) error {
	return f.write(dir, func() error {
		file, err := fsys.Create(f.Path(dir))
		if err != nil {
			return err
		}
		return file.Close()
	})
}

// Replace durably sets the content of the file. A failure or a power loss leaves either the old
// content or the new one.
func (f File) Replace(fsys vfs.FS, dir string, data []byte) error {
	if err := f.ReplaceUnsynced(fsys, dir, data); err != nil {
		return err
	}
	return fsys.SyncDir(dir)
}

// ReplaceUnsynced is Replace without the sync of the directory. It is still atomic.
func (f File) ReplaceUnsynced(fsys vfs.FS, dir string, data []byte) error {
	return f.write(dir, func() error { return durable.WriteFile(fsys, f.Path(dir), data) })
}

// write runs a write that can be repeated, with the help of the ballast where there is one.
func (f File) write(dir string, write func() error) error {
	if f.In == MetadataLog {
		return WithBallast(dir, write)
	}
	return write()
}

// Remove durably removes the file. If the file is missing, it does nothing.
func (f File) Remove(fsys vfs.FS, dir string) error {
	err := fsys.Remove(f.Path(dir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return fsys.SyncDir(dir)
}

// RemoveUnsynced is Remove without the sync of the directory.
func (f File) RemoveUnsynced(fsys vfs.FS, dir string) error { return durable.Remove(fsys, f.Path(dir)) }
