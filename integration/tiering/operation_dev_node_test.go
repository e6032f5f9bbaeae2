//go:build integration

package tiering

import (
	"testing"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/remotetest"
)

func TestDevNodeTiersToADirectory(t *testing.T) {
	remotetest.NeedDirectory(t, "--remote-dir names one")
	t.Parallel()
	const script = `
klamm server --dev --data data --remote-dir bucket &
klamm cluster health --wait 1m
klamm topic create events -c remote.storage.enable=true -c local.retention.ms=100
seq 1000 | klamm topic produce events
until klamm backup status --json | grep '"localStartOffset": 1000'; do sleep 0.2; done
klamm backup status
klamm topic consume events --exit-at-end | wc -l
klamm backup verify --crc --remote-dir bucket
klamm topic alter events -c remote.log.copy.disable=true -c local.retention.ms=-2 -c local.retention.bytes=-2
klamm topic alter events -c remote.storage.enable=false -c remote.log.delete.on.disable=true
klamm backup status
klamm cluster feature downgrade klamm.remote.version=0 --yes
`
	check.Contains(t, clustertest.RunWithDevNode(t, script), " 0-999 ", "\n1000\n", " ok\n")
}
