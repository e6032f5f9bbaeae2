package storage

import (
	"os"

	"golang.org/x/sys/unix"
)

// allocate reserves size bytes for a file without writing them. If the file system cannot,
// the error matches errors.ErrUnsupported.
func allocate(file *os.File, size int64) error { return unix.Fallocate(int(file.Fd()), 0, 0, size) }
