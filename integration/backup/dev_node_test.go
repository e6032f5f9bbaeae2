//go:build integration

package backup

import (
	"testing"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/remotetest"
)

func TestDevNodeBacksUpToADirectory(t *testing.T) {
	remotetest.NeedDirectory(t, "--remote-dir names one")
	t.Parallel()
	const script = `
klamm server --dev --data data --remote-dir bucket &
klamm cluster health --wait 1m
klamm config set brokers klamm.backup.interval.ms=500
klamm topic create orders -p 1
seq 1000 | klamm topic produce orders
# Wait until a point has all records.
until klamm backup restore --remote-dir bucket --topic orders --as copy --dry-run --json | grep '"offsets": 1000'; do sleep 0.2; done
klamm topic delete orders --yes
klamm backup restore --remote-dir bucket --topic orders --yes
klamm topic consume orders --exit-at-end | wc -l
klamm backup status --remote-dir bucket
klamm backup verify --remote-dir bucket --offline --crc
klamm metadata show --remote-dir bucket brokers
klamm backup wait orders && klamm topic delete orders --yes
`
	check.Contains(t, clustertest.RunWithDevNode(t, script), "restored 1 topic(s)", "\n1000\n", " 0 broken", "reading the recovery point", "has all that was committed")
}
