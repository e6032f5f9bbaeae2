package vfs

import (
	"cmp"
	"os"

	"golang.org/x/sys/unix"
)

// The fcntl commands for open file description locks.
const (
	setLock = unix.F_OFD_SETLK
	getLock = unix.F_OFD_GETLK
)

// syncData uses fdatasync, which skips the file's times. That saves a journal commit if the
// length has not changed.
func (f osFile) syncData() error {
	for {
		err := unix.Fdatasync(int(f.Fd()))
		if err != unix.EINTR {
			return os.NewSyscallError("fdatasync", err)
		}
	}
}

// blockSize is the unit of the block counts, f_frsize. f_bsize is the preferred I/O
// size, which can be much larger.
func blockSize(stat *unix.Statfs_t) int64 { return cmp.Or(int64(stat.Frsize), int64(stat.Bsize)) }

// noAccessTime is the open flag with which reads leave the inode unchanged.
const noAccessTime = unix.O_NOATIME
