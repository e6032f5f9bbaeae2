package bootfile

import (
	"syscall"
	"testing"
	"testing/fstest"

	"golang.org/x/sys/unix"
)

func TestMountIsFoundByItsDevice(t *testing.T) {
	root := fstest.MapFS{
		"proc/partitions":       {Data: []byte("major minor  #blocks  name\n\n 259 0 100 nvme0n1\n 259 1 90 nvme0n1p1\n 253 0 80 dm-0\n")},
		"sys/fs/xfs/dm-0":       {Sys: &syscall.Stat_t{Ino: 12}},
		"sys/fs/ext4/nvme0n1p1": {Sys: &syscall.Stat_t{Ino: 34}},
	}
	for device, want := range map[uint64]string{unix.Mkdev(253, 0): "xfs dm-0 12", unix.Mkdev(259, 1): "ext4 nvme0n1p1 34", unix.Mkdev(259, 0): "", 0: ""} {
		if got := mountIn(root, device); got != want {
			t.Errorf("device %#x: got %q, want %q", device, got, want)
		}
	}
}
