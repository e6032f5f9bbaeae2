//go:build integration

package replication

import (
	"fmt"
	"testing"

	"github.com/klamm/klamm/integration/harness"
)

func start(t *testing.T, settings ...string) *harness.World {
	t.Helper()
	settings = append([]string{"auto.create.topics.enable=false"}, settings...)
	return harness.NewWorld(t, harness.StartCluster(t, 3, settings...))
}

func numbered(prefix string, count int) []string {
	var out []string
	for i := range count {
		out = append(out, fmt.Sprintf("%s-%03d", prefix, i))
	}
	return out
}
