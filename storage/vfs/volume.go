package vfs

import (
	"errors"
	"io"
)

// Volume is a mounted file system that can be synced with one call.
type Volume interface {
	// Contains reports whether a file or directory is known to be on the volume. It follows links.
	Contains(path string) bool
	// Sync makes all data and names on the volume durable, in no particular order. It fails if
	// any write to the volume has failed since it was opened, or earlier if no Sync has reported that. It must not be retried then.
	Sync() error
	io.Closer
}

// OpenVolume opens the volume of a directory. It returns errors.ErrUnsupported unless
// Volume.Sync is as reliable there as a sync of each file.
func OpenVolume(fsys FS, dir string) (Volume, error) {
	if v, ok := fsys.(VolumeOpener); ok {
		return v.OpenVolume(dir)
	}
	return nil, errors.ErrUnsupported
}
