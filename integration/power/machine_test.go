//go:build integration

package power

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/linux"
	"github.com/klamm/klamm/integration/internal/loopdisk"
)

// bootIDPath is where a node learns whether its machine has rebooted.
const bootIDPath = "/proc/sys/kernel/random/boot_id"

// machine is a node with its own disk and boot ID.
type machine struct {
	*harness.Node
	t          *testing.T
	disk       *loopdisk.Disk
	bootIDFile string
}

// newMachine mounts a disk as the log directory of a node that is not formatted yet. It skips the test
// if it cannot mount.
func newMachine(t *testing.T, fs loopdisk.FileSystem, n *harness.Node) *machine {
	t.Helper()
	// In memory, the image is quick to copy, and does not outlive a test that is killed.
	dir := t.TempDir()
	if err := linux.MountTmpfs(dir, ""); err != nil {
		check.SkipUnavailable(t, "cannot mount a tmpfs for the disk's image: %v", err)
	}
	t.Cleanup(func() { check.NoError(t, linux.Detach(dir)) })
	disk := clustertest.MountDisk(t, n, fs, dir)
	m := &machine{Node: n, t: t, disk: disk, bootIDFile: filepath.Join(dir, "boot_id")}
	m.changeBootID()
	n.Wrap(m.command()...)
	return m
}

// command returns the words that run a program with the machine's boot ID.
func (m *machine) command(words ...string) []string {
	const script = `mount --bind "$0" ` + bootIDPath + `; exec "$@"`
	return append([]string{"unshare", "--mount", "sh", "-ec", script, m.bootIDFile}, words...)
}

func (m *machine) changeBootID() {
	m.t.Helper()
	check.WriteFile(m.t, m.bootIDFile, check.ReadFile(m.t, "/proc/sys/kernel/random/uuid"))
}

// writeBack makes the machine's replicas of some topics durable, without the node's knowledge.
func (m *machine) writeBack(topics ...string) {
	m.t.Helper()
	for _, topic := range topics {
		files := check.Glob(m.t, m.Data(topic+"-*", "*"))
		if len(files) == 0 {
			m.t.Fatalf("%s has no replica of %s", m.Data(), topic)
		}
		for _, file := range files {
			// The node may have renamed a temporary file meanwhile.
			if err := m.disk.WriteBack(file); !errors.Is(err, os.ErrNotExist) {
				check.NoError(m.t, err)
			}
		}
	}
}

// cut cuts the power of running machines. It does not start their nodes again.
func cut(machines ...*machine) {
	// All nodes are frozen first, so that none reacts to the end of another.
	for _, m := range machines {
		m.Signal(syscall.SIGSTOP)
	}
	for _, m := range machines {
		m.Kill()
		check.NoError(m.t, m.disk.Cut())
		m.changeBootID()
	}
}
