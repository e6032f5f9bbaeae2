//go:build integration

package failover

import (
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

// No session expires during this test, so the brokers can return only on the evidence of their restart.
func TestClusterReturnsFromACrashOfAllNodesBeforeTheSessionsExpire(t *testing.T) {
	t.Parallel()
	const longSessions = "broker.session.timeout.ms=600000"
	for name, start := range map[string]func(*testing.T) *harness.Cluster{
		"combined": func(t *testing.T) *harness.Cluster {
			return harness.StartCluster(t, 3, "min.insync.replicas=2", longSessions)
		},
		"split": func(t *testing.T) *harness.Cluster {
			return harness.StartSplit(t, make([]harness.Kind, 1), make([]harness.Kind, 3), "min.insync.replicas=2", longSessions)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := withTopic(t, start(t))
			for range 2 {
				clustertest.Kill(c.All()...)
				c.Restart()
				c.AwaitISR(topic, 1, 2, 3)
				c.write(10)
				c.MustHave(topic, c.values)
			}
		})
	}
}
