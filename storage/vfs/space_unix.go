//go:build unix

package vfs

import (
	"math"

	"golang.org/x/sys/unix"
)

// Device returns the number of the device that a path is on, or 0 if it is unknown.
func Device(fsys FS, path string) uint64 {
	var stat unix.Stat_t
	if _, isOS := fsys.(osFS); !isOS || unix.Stat(path, &stat) != nil {
		return 0
	}
	return uint64(stat.Dev)
}

var _ SpaceReporter = osFS{}

func (osFS) Space(path string) (total, usable int64, err error) {
	var stat unix.Statfs_t
	if err := unix.Statfs(path, &stat); err != nil {
		return -1, -1, err
	}
	total, usable = spaceOf(&stat)
	return total, usable, nil
}

// spaceOf converts block counts to bytes.
func spaceOf(stat *unix.Statfs_t) (total, usable int64) {
	unit := blockSize(stat)
	return blocks(stat.Blocks, unit), blocks(stat.Bavail, unit)
}

// blocks is a size in bytes; one that does not fit is the largest there is.
func blocks(n uint64, size int64) int64 {
	if size > 0 && n > uint64(math.MaxInt64/size) {
		return math.MaxInt64
	}
	return int64(n) * size
}
