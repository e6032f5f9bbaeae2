//go:build integration

package replication

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/klamm/klamm/integration/harness"
)

// startWithMinISR starts nodes whose topics need two replicas in sync.
func startWithMinISR(t *testing.T, settings ...string) *harness.World {
	t.Helper()
	settings = append([]string{"auto.create.topics.enable=false", "min.insync.replicas=2"}, settings...)
	return harness.NewWorld(t, harness.StartCluster(t, 3, settings...))
}

// fetchVersion limits a client to a version of Fetch.
func fetchVersion(version int16) *kversion.Versions {
	v := kversion.Stable()
	v.SetMaxKeyVersion(int16(kmsg.Fetch), version)
	return v
}
