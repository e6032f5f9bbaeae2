//go:build integration

package tiering

import (
	"os"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

func TestLostMetadataDoesNotGiveUpRemoteRecords(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, opSettings(t.TempDir())...)
	s, metadata, backup := opShell{World: n.World()}, n.Data("__cluster_metadata-0"), t.TempDir()
	const enable = "topic alter events -c remote.storage.enable=true -c local.retention.ms=1"
	s.run(true, "feature upgrade klamm.remote.version=1 --yes")
	s.run(true, "topic create events -p 1")
	n.Stop()
	check.NoError(t, os.CopyFS(backup, os.DirFS(metadata)))
	n.Restart()
	s.run(true, enable)
	s.Produce("events", "kept")
	s.await("remote status --json", `"localStartOffset": 1,`)
	n.Stop()
	check.NoError(t, os.RemoveAll(metadata))
	check.NoError(t, os.CopyFS(metadata, os.DirFS(backup)))
	n.Restart()
	s.run(true, "topic consume events --exit-at-end", "kept")
	s.run(true, enable)
	s.run(true, "topic consume events --exit-at-end", "kept")
}

func TestTieringAgainAfterADowngrade(t *testing.T) {
	t.Parallel()
	s := opShell{World: harness.Start(t, opSettings(t.TempDir())...).World()}
	s.tier("released")
	s.run(true, "topic alter events -c remote.storage.enable=false -c remote.log.delete.on.disable=true")
	s.run(true, "feature downgrade klamm.remote.version=0 --yes")
	s.run(true, "topic alter events -c remote.storage.enable=true")
	s.Produce("events", "kept")
	s.await("remote status --json", `"localStartOffset": 2,`)
	check.Equal(t, "records", s.Consume("events", 1)[0], "kept")
}

func TestAChangedURLGetsNoSecondMarker(t *testing.T) {
	t.Parallel()
	n, wrong := harness.Start(t, opSettings(t.TempDir())...), t.TempDir()
	s := opShell{World: n.World()}
	s.run(true, "topic create events -p 1 -c remote.storage.enable=true")
	s.await("remote status --json", `"remoteBytes": 0,`)
	n.Stop()
	n.Configure(opSettings(wrong)...)
	n.Restart()
	s.await("cluster health", "lacks this cluster's marker")
}
