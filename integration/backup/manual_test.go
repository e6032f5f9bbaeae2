//go:build integration

package backup

import (
	"testing"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

func TestManualOfBackup(t *testing.T) {
	t.Parallel()
	check.Contains(t, clustertest.RunManual(t, "backup.md"), "restored 1 topic(s)", "\n1000\n", " 0 broken", "reading the recovery point")
}
