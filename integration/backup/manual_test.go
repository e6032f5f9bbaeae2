//go:build integration

package backup

import (
	"testing"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/remotetest"
)

func TestManualOfBackup(t *testing.T) {
	remotetest.NeedDirectory(t, "the manual's commands name one")
	t.Parallel()
	check.Contains(t, clustertest.RunManual(t, "operate/backup.md"), "restored 1 topic(s)", "\n1000\n", " 0 broken", "reading the recovery point", "has all that was committed")
}
