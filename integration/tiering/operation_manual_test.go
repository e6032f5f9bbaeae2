//go:build integration

package tiering

import (
	"testing"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/remotetest"
)

func TestManualOfTieredStorage(t *testing.T) {
	remotetest.NeedDirectory(t, "the manual's commands name one")
	t.Parallel()
	check.Contains(t, clustertest.RunManual(t, "operate/tiered-storage.md"), " 0-999 ", "\n1000\n", " ok\n")
}
