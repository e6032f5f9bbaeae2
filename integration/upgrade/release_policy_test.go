//go:build integration

package upgrade

import (
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

// The last release stores any config of the brokers, so the command must refuse in its place.
func TestReleaseAsActiveControllerGetsNoPolicyAndNoBalancer(t *testing.T) {
	t.Parallel()
	c := harness.StartSplit(t, []harness.Kind{harness.Klamm}, []harness.Kind{harness.Klamm, harness.Klamm})
	controller, upgraded, old := c.Controllers[0], c.Nodes[0], c.Nodes[1]
	use := func(n *harness.Node, binary string) {
		n.Stop()
		n.Use(binary)
		n.Restart()
	}
	settings := []string{"klamm.policy.protected.topics=orders", "klamm.policy.max.partitions=4", "klamm.balancer.mode=repair"}
	set := func(code int, way []string, parts ...string) {
		t.Helper()
		for _, setting := range settings {
			clustertest.Expect(t, "", append([]string{"config", "set", "brokers", setting}, way...), code, parts...)
		}
	}
	viaUpgraded := []string{"-b", upgraded.Address}

	use(old, harness.Release(t, "cd980a53"))
	use(controller, harness.Release(t, "cd980a53"))
	for _, way := range [][]string{viaUpgraded, {"-b", old.Address}, {"--bootstrap-controller", controller.Controller}} {
		set(1, way, "would ignore it", "the nodes that lack klamm.cluster.version (2, 101)")
	}
	check.Equal(t, "a key is stored", strings.Contains(harness.MustRun(t, "config", "describe", "brokers", "-b", upgraded.Address), "klamm."), false)
	harness.MustRun(t, "config", "set", "brokers", "klamm.balancer.mode=off", "-b", upgraded.Address)

	use(controller, harness.Binary(t))
	set(1, viaUpgraded, "These brokers do not support klamm.cluster.version: 2.")
	use(old, harness.Binary(t))
	set(0, viaUpgraded)
}
