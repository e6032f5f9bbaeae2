package vfs

import (
	"os"

	"golang.org/x/sys/unix"
)

var _ Cached = osFile{}

// WriteOut asks for no wait: that would take a write's error away from the next Sync.
func (f osFile) WriteOut(n int64) error {
	if n == 0 {
		return nil // to the kernel that is the whole file
	}
	return os.NewSyscallError("sync_file_range", unix.SyncFileRange(int(f.Fd()), 0, n, unix.SYNC_FILE_RANGE_WRITE))
}

func (f osFile) Evict(n int64) error {
	if n == 0 {
		return nil // likewise
	}
	return os.NewSyscallError("fadvise", unix.Fadvise(int(f.Fd()), 0, n, unix.FADV_DONTNEED))
}

// ExpectSequentialReads doubles the kernel's read-ahead for this descriptor.
func (f osFile) ExpectSequentialReads() {
	_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_SEQUENTIAL) // Without the advice, reads are only slower.
}
