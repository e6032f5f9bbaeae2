//go:build integration

package power

import (
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/loopdisk"
)

// withKnownMounts are the file systems whose mounts klamm can tell apart.
var withKnownMounts = []loopdisk.FileSystem{loopdisk.Ext4, loopdisk.XFS, loopdisk.Btrfs}

func TestVolumeThatIsMountedAgainIsAnOutage(t *testing.T) {
	onFileSystems(t, withKnownMounts, func(t *testing.T, fs loopdisk.FileSystem) {
		s := startSite(t, fs, 1, withoutCheckpoints)
		clustertest.CreateOnAll(s.World, "orders", 1)
		s.writeAroundRest("orders")
		s.Commit("billing", "orders", 200)
		s.writeBack(offsetsTopic)
		s.machines[0].Kill()
		check.NoError(t, s.machines[0].disk.Cut()) // The boot ID stays.
		s.Restart()
		s.awaitReplicas()

		s.mustEndAt("orders", 100)
		s.write("orders", 1001, 1200)
		check.Equal(t, "the group's offset", s.Committed("billing"), 100)
		check.Contains(t, s.klamm("partition losses"), "its volume was mounted anew")
		s.mustReportLoss("orders", 100, 100)
	})
}

func TestNewBindMountIsNoOutage(t *testing.T) {
	onFileSystems(t, withKnownMounts, func(t *testing.T, fs loopdisk.FileSystem) {
		s := startSite(t, fs, 1)
		m := s.machines[0]
		clustertest.CreateOnAll(s.World, "orders", 1)
		s.writeAroundRest("orders")
		m.Kill()
		m.Wrap("unshare", "--mount", "sh", "-ec", `mount --bind "$0" "$0"; mount -t sysfs sysfs /sys || true; exec "$@"`, m.Data())
		s.Restart()
		s.awaitReplicas()
		s.mustEndAt("orders", 200)
		s.awaitHealthy()
		check.Contains(t, string(check.ReadFile(t, m.Data("klamm.boot"))), `"mount":"`+string(fs))
	})
}

// mountAnew loses nothing. It copies the image, because the namespaces of other tests may keep the old mount alive.
func (m *machine) mountAnew() {
	m.t.Helper()
	check.NoError(m.t, errors.Join(m.disk.Rest(), m.disk.Cut()))
}

// This is a pod that runs out of memory at each start, and is then replaced.
func TestKillsDuringTheStartAreNoOutage(t *testing.T) {
	onFileSystems(t, withKnownMounts, func(t *testing.T, fs loopdisk.FileSystem) {
		s := startSite(t, fs, 1)
		m := s.machines[0]
		clustertest.CreateOnAll(s.World, "orders", 1)
		s.write("orders", 1, 100)
		m.Stop()
		// Loading the log blocks at this pipe, which nobody writes.
		topicID := m.Data("orders-0", "partition.metadata")
		check.NoError(t, errors.Join(os.Rename(topicID, topicID+".saved"), syscall.Mkfifo(topicID, 0o600)))
		for _, isLoading := range []func() bool{
			func() bool { return len(check.Glob(t, m.Data(".kafka_cleanshutdown"))) == 0 },
			func() bool { return strings.Contains(m.Log(), "was not shut down cleanly") },
		} {
			m.mountAnew()
			m.Launch()
			s.Await("the broker loads its logs", isLoading)
			m.Kill()
		}
		check.NoError(t, os.Rename(topicID+".saved", topicID))
		m.mountAnew()
		s.Restart()
		s.awaitReplicas()
		s.mustEndAt("orders", 100)
		check.Equal(t, "the number of losses", len(s.losses()), 0)
	})
}

func TestUnknownMountIsNamed(t *testing.T) {
	onFileSystems(t, []loopdisk.FileSystem{loopdisk.ExFAT, loopdisk.Btrfs}, func(t *testing.T, fs loopdisk.FileSystem) {
		const text = "cannot notice a new mount"
		m := startSite(t, fs, 1).machines[0]
		out, _, _ := harness.Run(t, "config", "check", m.Config())
		check.Equal(t, "config check names it", strings.Contains(out, text), fs == loopdisk.ExFAT)
		check.Equal(t, "the log names it", strings.Contains(m.Log(), text), fs == loopdisk.ExFAT)
	})
}
