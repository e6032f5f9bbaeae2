package bootfile

import (
	"fmt"
	"io/fs"
	"os"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// MountOf returns a text that changes when the file system on a device is mounted anew within one boot, or "" if the
// kernel does not tell. A further mount of a file system that is mounted, such as a container's, keeps the text.
//
// Linux has the directory /sys/fs/TYPE/DEVICE for as long as ext4 or XFS is mounted anywhere
// (Documentation/admin-guide/ext4.rst and xfs.rst). sysfs does not reuse its inode numbers (fs/kernfs/dir.c).
// The mount IDs of statx and mountinfo would not do, because each bind mount has its own.
func MountOf(device uint64) string { return mountIn(os.DirFS("/"), device) }

func mountIn(root fs.FS, device uint64) string {
	// Some container engines hide /sys/dev/block.
	partitions, _ := fs.ReadFile(root, "proc/partitions") // Other systems have no such file.
	for line := range strings.Lines(string(partitions)) {
		var major, minor uint32
		var blocks uint64
		var name string
		if _, err := fmt.Sscan(line, &major, &minor, &blocks, &name); err != nil || unix.Mkdev(major, minor) != device {
			continue
		}
		for _, kind := range []string{"ext4", "xfs"} {
			if info, err := fs.Stat(root, "sys/fs/"+kind+"/"+name); err == nil {
				return fmt.Sprint(kind, " ", name, " ", info.Sys().(*syscall.Stat_t).Ino)
			}
		}
	}
	return ""
}
