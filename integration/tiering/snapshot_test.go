//go:build integration

package tiering

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/remotetest"
)

func TestClusterContinuesFromASnapshotOfAllDisks(t *testing.T) {
	t.Parallel()
	cluster := harness.StartCluster(t, 3, opSettings(remotetest.New(t), "broker.session.timeout.ms=2000", "broker.heartbeat.interval.ms=200")...)
	s := opShell{World: harness.NewWorld(t, cluster)}
	snapshots := map[*harness.Node]string{}
	s.tier("first")
	for _, n := range s.Nodes {
		n.Kill()
		snapshots[n] = t.TempDir()
		check.NoError(t, os.CopyFS(snapshots[n], os.DirFS(n.Data())))
	}
	cluster.Restart()
	s.Produce("events", "second")
	s.await("remote status --json", `"localStartOffset": 2,`)

	for _, n := range s.Nodes {
		n.Kill()
		check.NoError(t, os.RemoveAll(n.Data()))
		check.NoError(t, os.CopyFS(n.Data(), os.DirFS(snapshots[n])))
		harness.MustRun(t, "metadata", "recover", "--skip-epochs", "--yes", n.Data())
	}
	cluster.Restart()
	s.Produce("events", "third")
	s.await("remote status --json", `"localStartOffset": 3,`)
	check.Equal(t, "records", strings.Join(s.Consume("events", 3), " "), "first second third")
	s.run(true, "cluster health --wait 1m")
	for _, n := range s.Nodes {
		s.Await("the removal of the recovery's mark", func() bool {
			_, err := os.Stat(filepath.Join(n.Data("__cluster_metadata-0"), "metadata-recovered"))
			return os.IsNotExist(err)
		})
	}
}
