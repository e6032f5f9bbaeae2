package vfs

import (
	"errors"
	"os"
)

// Link gives a file a second name on the same volume. It returns errors.ErrUnsupported for
// a file system without hard links.
func Link(fsys FS, from, to string) error {
	if l, ok := fsys.(Linker); ok {
		return l.Link(from, to)
	}
	return errors.ErrUnsupported
}

var _ Linker = osFS{}

func (osFS) Link(from, to string) error { return os.Link(from, to) }
