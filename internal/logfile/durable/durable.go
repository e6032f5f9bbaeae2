// Package durable has the file operations from which storage builds crash-safe changes.
package durable

import (
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/klamm/klamm/storage/vfs"
)

// TempSuffix marks a file that is not complete yet. A start removes it.
const TempSuffix = ".tmp"

// WriteFile replaces a file atomically, through a synced temporary file. The caller syncs
// the directory, possibly once for several files.
func WriteFile(fsys vfs.FS, path string, data []byte) error {
	tmp := path + TempSuffix
	f, err := createWriteOnly(fsys, tmp)
	if err != nil {
		return err
	}
	if len(data) > 0 { // an empty file has no bytes to lose
		if _, err = f.WriteAt(data, 0); err == nil {
			err = f.Sync()
		}
	}
	closeErr := f.Close()
	if err == nil {
		err = closeErr
	}
	if err != nil {
		_ = fsys.Remove(tmp) // or the next start does
		return err
	}
	return fsys.Rename(tmp, path)
}

// createWriteOnly asks for no read access where the file system has that choice. Such an open blocks
// on a FIFO, which lets a test stall a replacement as a hanging volume does.
func createWriteOnly(fsys vfs.FS, path string) (vfs.File, error) {
	if c, ok := fsys.(vfs.WriteOnlyCreator); ok {
		return c.CreateWriteOnly(path)
	}
	return fsys.Create(path)
}

// SyncFile syncs a file if it exists.
func SyncFile(fsys vfs.FS, path string) error {
	f, err := fsys.OpenWrite(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()
	return f.Sync()
}

// Remove deletes a file if it exists.
func Remove(fsys vfs.FS, path string) error {
	if err := fsys.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// MkdirAll makes a directory and its parents, durably.
func MkdirAll(fsys vfs.FS, path string) error {
	if info, err := fsys.Stat(path); err == nil {
		if !info.IsDir {
			return &fs.PathError{Op: "mkdir", Path: path, Err: errors.New("not a directory")}
		}
		return nil
	}
	parent := filepath.Dir(path)
	if err := MkdirAll(fsys, parent); err != nil {
		return err
	}
	if err := fsys.Mkdir(path); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return fsys.SyncDir(parent)
}
