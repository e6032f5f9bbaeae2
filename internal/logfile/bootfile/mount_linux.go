package bootfile

import (
	"fmt"
	"io/fs"
	"os"
	"strings"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// MountOf returns a text that changes when the file system of a directory is mounted anew within one boot, or "" if the
// kernel does not tell. A further mount of a file system that is mounted, such as a container's, keeps the text.
// The device is from vfs.Device.
//
// Linux has the directory /sys/fs/TYPE/DEVICE for as long as ext4 or XFS is mounted anywhere
// (Documentation/admin-guide/ext4.rst and xfs.rst), and /sys/fs/btrfs/UUID for Btrfs. sysfs does not reuse its inode
// numbers (fs/kernfs/dir.c). The mount IDs of statx and mountinfo would not do, because each bind mount has its own.
func MountOf(dir string, device uint64) string {
	if device == 0 {
		return ""
	}
	root := os.DirFS("/")
	if id, ok := btrfsID(dir); ok {
		return describeMount(root, "btrfs", id)
	}
	return mountIn(root, device)
}

func mountIn(root fs.FS, device uint64) string {
	// Some container engines hide /sys/dev/block.
	partitions, _ := fs.ReadFile(root, "proc/partitions") // Without the file, the mount is unknown.
	for line := range strings.Lines(string(partitions)) {
		var major, minor uint32
		var blocks uint64
		var name string
		if _, err := fmt.Sscan(line, &major, &minor, &blocks, &name); err != nil || unix.Mkdev(major, minor) != device {
			continue
		}
		for _, kind := range []string{"ext4", "xfs"} {
			if mount := describeMount(root, kind, name); mount != "" {
				return mount
			}
		}
	}
	return ""
}

func describeMount(root fs.FS, kind, name string) string {
	info, err := fs.Stat(root, "sys/fs/"+kind+"/"+name)
	if err != nil {
		return ""
	}
	return fmt.Sprint(kind, " ", name, " ", info.Sys().(*syscall.Stat_t).Ino)
}

// btrfsID returns the UUID of the Btrfs file system of a directory. Its device number would not lead there, because
// each subvolume has a number of its own.
func btrfsID(dir string) (id string, isBtrfs bool) {
	var volume unix.Statfs_t
	if unix.Statfs(dir, &volume) != nil || uint32(volume.Type) != unix.BTRFS_SUPER_MAGIC {
		return "", false
	}
	f, err := os.Open(dir)
	if err != nil {
		return "", false
	}
	defer f.Close()
	// These are BTRFS_IOC_FS_INFO and btrfs_ioctl_fs_info_args of linux/btrfs.h. The call needs no privilege.
	const request = 0x8400941f
	var info struct {
		_    [2]uint64
		uuid [16]byte
		_    [992]byte
	}
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), request, uintptr(unsafe.Pointer(&info))); errno != 0 {
		return "", false
	}
	u := info.uuid
	return fmt.Sprintf("%x-%x-%x-%x-%x", u[:4], u[4:6], u[6:8], u[8:10], u[10:]), true
}
