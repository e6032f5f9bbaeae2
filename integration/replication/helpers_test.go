//go:build integration

package replication

import (
	"testing"

	"github.com/klamm/klamm/integration/harness"
)

func start(t *testing.T, settings ...string) *harness.World {
	t.Helper()
	settings = append([]string{"auto.create.topics.enable=false"}, settings...)
	return harness.NewWorld(t, harness.StartCluster(t, 3, settings...))
}
