//go:build integration

package upgrade

import (
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

// The last release would ignore the balancer's rules. Afterwards it replays the records of a move.
func TestReleaseJoinsOnlyAfterTheClusterFeatureIsLowered(t *testing.T) {
	t.Parallel()
	release := harness.Release(t, "cd980a53")
	c := harness.StartLed(t, 3)
	w := harness.NewWorld(t, c)
	run := func(code int, want string, args ...string) {
		t.Helper()
		clustertest.Expect(t, "", append(args, "-b", c.Node(1).Address), code, want)
	}
	use := func(n *harness.Node, binary string) {
		n.Stop()
		n.Use(binary)
		n.Restart()
	}
	enable := []string{"config", "set", "brokers", "klamm.balancer.mode=repair", "klamm.balancer.interval.ms=100", "klamm.balancer.replace.after.ms=1000"}
	use(c.Node(3), release)
	run(1, "These brokers do not support klamm.cluster.version: 3.", enable...)
	use(c.Node(3), harness.Binary(t))
	w.CreateOn("t", []int32{1, 3})
	w.Produce("t", "kept")
	run(0, "", enable...)

	c.Node(3).Stop()
	w.AwaitISR("t", 1, 2)
	c.Node(3).Use(release)
	c.Node(3).Refuses("UNSUPPORTED_VERSION")
	c.Node(1).Stop()
	c.Node(1).Use(release)
	c.Node(1).Refuses("1+klamm.cluster.version")
	c.Node(1).Use(harness.Binary(t))
	c.Node(1).Restart()

	downgrade := []string{"feature", "downgrade", "klamm.cluster.version=0", "--yes"}
	run(1, "These configs need it: klamm.balancer.mode.", downgrade...)
	run(0, "", "config", "unset", "brokers", "klamm.balancer.mode")
	run(0, "", downgrade...)
	use(c.Node(2), release)
	use(c.Node(1), release)
	c.Node(3).Restart()
	w.MustHave("t", []string{"kept"})
}
