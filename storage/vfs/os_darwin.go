package vfs

import (
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// The fcntl commands for open file description locks: F_OFD_SETLK and F_OFD_GETLK of
// XNU's sys/fcntl.h, which package unix lacks.
const (
	setLock = 90
	getLock = 92
)

// syncData uses F_FULLFSYNC, as os.File does. A plain fsync on macOS leaves the data in the
// drive's cache.
func (f osFile) syncData() error { return f.File.Sync() }

// blockSize is the unit of the block counts. On macOS that is f_bsize.
func blockSize(stat *unix.Statfs_t) int64 { return int64(stat.Bsize) }

// ReadDirect returns a reader that adds nothing to the page cache. Unlike on Linux, it
// still reads pages that are already cached. Until release, reads of the file itself add nothing either.
func ReadDirect(file *os.File) (_ io.ReaderAt, release func()) {
	// After an error, reads go through the page cache.
	_, _ = unix.FcntlInt(file.Fd(), unix.F_NOCACHE, 1)
	return file, func() { _, _ = unix.FcntlInt(file.Fd(), unix.F_NOCACHE, 0) }
}

// noAccessTime is zero, because macOS lacks O_NOATIME.
const noAccessTime = 0
