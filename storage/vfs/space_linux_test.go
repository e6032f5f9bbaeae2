package vfs

import (
	"testing"

	"golang.org/x/sys/unix"
)

func TestSpaceCountsFragments(t *testing.T) {
	for _, stat := range []unix.Statfs_t{
		{Blocks: 10, Bavail: 1, Bsize: 1 << 20, Frsize: 4096},
		{Blocks: 10, Bavail: 1, Bsize: 4096},
	} {
		if total, usable := spaceOf(&stat); total != 40960 || usable != 4096 {
			t.Errorf("%+v: %d of %d bytes", stat, usable, total)
		}
	}
}
