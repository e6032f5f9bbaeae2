package vfs

import (
	"errors"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

func TestReliableSyncfs(t *testing.T) {
	for release, want := range map[string]bool{"4.18.0-553.el8": false, "5.8.0": false, "5.16.20": false, "5.17.0-rc8": true, "6.1.0": true, "": false} {
		if got := reliableSyncfs(release, unix.XFS_SUPER_MAGIC); got != want {
			t.Errorf("Linux %q: got %t, want %t", release, got, want)
		}
	}
	for _, magic := range []uint32{unix.NFS_SUPER_MAGIC, unix.FUSE_SUPER_MAGIC, unix.OVERLAYFS_SUPER_MAGIC} {
		if reliableSyncfs("6.1.0", magic) {
			t.Errorf("file system %#x counts as reliable", magic)
		}
	}
}

func TestVolumeFollowsLinks(t *testing.T) {
	dir := t.TempDir()
	volume, err := OpenVolume(osFS{}, dir)
	if errors.Is(err, errors.ErrUnsupported) {
		t.Skip("syncfs is not reliable here")
	}
	must(t, err)
	defer volume.Close()
	must(t, os.Symlink(dir, dir+"/here"))
	must(t, os.Symlink(os.DevNull, dir+"/elsewhere"))
	for name, want := range map[string]bool{"here": true, "elsewhere": false, "missing": false} {
		if got := volume.Contains(dir + "/" + name); got != want {
			t.Errorf("Contains(%s) = %t, want %t", name, got, want)
		}
	}
}
