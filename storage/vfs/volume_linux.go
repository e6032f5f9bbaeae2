package vfs

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/klamm/klamm/internal/base/scratch"
)

type osVolume struct {
	dir    *os.File
	device uint64
}

var _ VolumeOpener = osFS{}

func (osFS) OpenVolume(path string) (Volume, error) {
	dir, err := openFile(path, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return nil, err
	}
	var (
		kernel unix.Utsname
		volume unix.Statfs_t
		stat   unix.Stat_t
	)
	err = errors.Join(unix.Uname(&kernel), unix.Fstatfs(int(dir.Fd()), &volume), unix.Fstat(int(dir.Fd()), &stat))
	// A seccomp filter that denies syncfs returns another error for an invalid descriptor.
	if err != nil || !reliableSyncfs(unix.ByteSliceToString(kernel.Release[:]), uint32(volume.Type)) || unix.Syncfs(-1) != unix.EBADF {
		return nil, errors.Join(errors.ErrUnsupported, err, dir.Close())
	}
	return osVolume{dir, uint64(stat.Dev)}, nil
}

// reliableSyncfs reports whether syncfs waits for all writes and returns their errors. Linux
// returns those of file data since 5.8, and those of the file system's own commit since 5.17.
// Network, FUSE and stacked file systems promise neither.
func reliableSyncfs(release string, magic uint32) bool {
	var major, minor int
	_, err := fmt.Sscanf(release, "%d.%d", &major, &minor)
	isOld := major < 5 || (major == 5 && minor < 17)
	if err != nil || isOld {
		return false
	}
	return magic == unix.EXT4_SUPER_MAGIC || magic == unix.XFS_SUPER_MAGIC || magic == unix.TMPFS_MAGIC
}

func (v osVolume) Contains(path string) bool {
	var stat unix.Stat_t
	return unix.Stat(path, &stat) == nil && uint64(stat.Dev) == v.device
}

func (v osVolume) Sync() error {
	if scratch.Contains(v.dir.Name()) {
		return nil
	}
	if err := unix.Syncfs(int(v.dir.Fd())); err != nil {
		return &os.PathError{Op: "syncfs", Path: v.dir.Name(), Err: err}
	}
	// On ext4 without a journal, syncfs can write metadata after it has flushed the drive's
	// cache. An fsync flushes the cache again.
	return v.dir.Sync()
}

func (v osVolume) Close() error { return v.dir.Close() }
