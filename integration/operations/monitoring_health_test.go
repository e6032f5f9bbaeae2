//go:build integration

package operations

import (
	"strings"
	"syscall"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/nodelog"
)

// combinedMonitored returns three formatted nodes that have not started.
func combinedMonitored(t *testing.T, settings ...string) *monitored {
	t.Helper()
	c := harness.ConfiguredCluster(t, harness.Klamm, 3, settings...)
	for _, n := range c.Nodes {
		n.Format()
	}
	return newMonitored(t, c)
}

func TestCombinedNodeNeedsAQuorum(t *testing.T) {
	t.Parallel()
	nodelog.Fault(t) // Some voters do not start.
	w := combinedMonitored(t)
	first, second := w.Node(1), w.Node(2)
	first.Launch()
	w.awaitUnready(first, "no quorum")
	if out, _, ok := harness.Run(t, "probe", "--timeout", "1m", w.listeners[first]); ok || !strings.Contains(out, "no quorum") {
		t.Errorf("klamm probe: %t, %q", ok, out)
	}
	second.Launch()
	w.awaitReady(first, second)
	w.awaitMetric(first, "klamm_ready", is(1))

	second.Kill()
	w.awaitUnready(first, "no quorum")
	w.awaitMetric(first, "klamm_ready", is(0))
	if out, _, ok := harness.Run(t, "probe", "--live", w.listeners[second]); ok || !strings.Contains(out, "check that the node is running") {
		t.Errorf("klamm probe of a stopped node: %t, %q", ok, out)
	}
	second.Launch()
	w.awaitReady(first, second)
}

func TestSeparateRolesNeedAQuorum(t *testing.T) {
	t.Parallel()
	w := splitMonitored(t, shortSessions...)
	controller, broker := w.Controllers[0], w.Node(1)
	broker.Launch()
	w.awaitUnready(broker, "no quorum")
	controller.Launch()
	w.awaitReady(controller, broker)
	controller.Kill()
	w.awaitUnready(broker, "no quorum")

	// The controlled shutdown now waits for a controller.
	broker.Signal(syscall.SIGTERM)
	w.awaitUnready(broker, "shutting down")
}

func TestControllerNeedsAQuorum(t *testing.T) {
	t.Parallel()
	nodelog.Fault(t) // Some voters do not start.
	w := combinedMonitored(t)
	for _, n := range w.Nodes {
		n.Configure("process.roles=controller", "listeners=CONTROLLER://"+n.Controller)
	}
	w.Node(1).Launch()
	w.awaitUnready(w.Node(1), "no quorum")
	w.Node(2).Launch()
	w.awaitReady(w.Node(1), w.Node(2))
	w.Node(2).Kill()
	w.awaitUnready(w.Node(1), "no quorum")
}

// A rolling update must not stop the next broker while this one's replicas are missing.
func TestRestartedBrokerIsReadyOnceItIsInSync(t *testing.T) {
	t.Parallel()
	w := splitMonitored(t, shortSessions...)
	w.Restart()
	leader, follower := w.Node(1), w.Node(2)
	w.CreateOn("t", []int32{1, 2})
	w.AwaitISR("t", 1, 2)
	follower.Stop()
	w.Produce("t", "missed")

	// The follower cannot fetch from a leader that advertises a closed port.
	leader.Stop()
	leader.Configure("advertised.listeners=PLAINTEXT://localhost:" + harness.FreePort(t))
	leader.Restart()
	follower.Restart()
	w.awaitReady(leader)
	w.awaitUnready(follower, "not rejoined their ISR since the start: 1, such as t-0")

	leader.Stop()
	leader.Configure("advertised.listeners=PLAINTEXT://" + leader.Address)
	leader.Restart()
	w.awaitMetric(leader, `kafka_cluster_partition_atminisr{partition="0",topic="t"}`, is(0))
	w.awaitReady(follower)
}
