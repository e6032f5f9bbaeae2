//go:build integration

package clustertest

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/loopdisk"
)

// diskBytes is so large that no node is short of space. The images are sparse.
const diskBytes = 8 << 30

// MountDisk mounts a new file system as the log directory of a node that is not formatted yet. Its image is
// in imageDir. MountDisk skips the test if it cannot mount, and kills the node before it unmounts.
func MountDisk(t *testing.T, n *harness.Node, fs loopdisk.FileSystem, imageDir string) *loopdisk.Disk {
	t.Helper()
	return MountDiskOf(t, n, fs, imageDir, diskBytes)
}

// MountDiskOf is like MountDisk, with a capacity.
func MountDiskOf(t *testing.T, n *harness.Node, fs loopdisk.FileSystem, imageDir string, sizeBytes int64) *loopdisk.Disk {
	t.Helper()
	disk, err := loopdisk.New(loopdisk.Config{
		FileSystem: fs,
		Image:      filepath.Join(imageDir, "image"),
		Dir:        n.Data(),
		SizeBytes:  sizeBytes,
	})
	if errors.Is(err, loopdisk.ErrUnavailable) {
		check.SkipUnavailable(t, "%v", err)
	}
	check.NoError(t, err)
	t.Cleanup(func() {
		n.Kill()
		check.NoError(t, disk.Close())
	})
	check.NoError(t, os.RemoveAll(n.Data("lost+found"))) // Kafka and earlier releases do not start beside it.
	return disk
}
