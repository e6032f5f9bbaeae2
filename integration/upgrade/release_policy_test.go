//go:build integration

package upgrade

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/protocol"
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
	refused := func(way []string, text string) {
		t.Helper()
		// The registration of a restarted node takes a moment to reach the others.
		check.Eventually(t, time.Minute, "a dry run to print "+text, func() bool {
			stdout, stderr, _ := harness.Run(t, append([]string{"config", "set", "brokers", settings[0], "--dry-run"}, way...)...)
			return strings.Contains(stdout+stderr, text)
		})
		for _, setting := range settings {
			clustertest.Expect(t, "", append([]string{"config", "set", "brokers", setting}, way...), 1, text)
		}
	}
	viaUpgraded := []string{"-b", upgraded.Address}

	use(old, harness.Release(t, "cd980a53"))
	use(controller, harness.Release(t, "cd980a53"))
	for _, way := range [][]string{viaUpgraded, {"-b", old.Address}, {"--bootstrap-controller", controller.Controller}} {
		refused(way, "would ignore it; first upgrade the nodes that lack klamm.cluster.version (2, 101)")
	}
	w := harness.NewWorld(t, c)
	for _, setting := range settings {
		req := requests.AlterConfigs(requests.Changes(kmsg.ConfigResourceTypeBroker, "", setting))
		result := harness.AskAt[*kmsg.IncrementalAlterConfigsResponse](w, 1, req).Resources[0]
		check.Equal(t, "the code for another client", protocol.Error(result.ErrorCode), protocol.ErrInvalidConfig)
	}
	check.Equal(t, "a key is stored", strings.Contains(harness.MustRun(t, "config", "describe", "brokers", "-b", upgraded.Address), "klamm."), false)
	harness.MustRun(t, "config", "set", "brokers", "klamm.balancer.mode=off", "-b", upgraded.Address)

	use(controller, harness.Binary(t))
	// The command may ask either broker, and only the upgraded one waits for the controller's registration.
	const onlyBrokerLacks = "These brokers do not support klamm.cluster.version: 2."
	check.Eventually(t, time.Minute, "broker 1 to see the upgraded controller", func() bool {
		req := requests.AlterConfigs(requests.Changes(kmsg.ConfigResourceTypeBroker, "", settings[0]))
		message := harness.AskAt[*kmsg.IncrementalAlterConfigsResponse](w, 1, req).Resources[0].ErrorMessage
		return message != nil && strings.Contains(*message, onlyBrokerLacks)
	})
	refused(viaUpgraded, onlyBrokerLacks)
	use(old, harness.Binary(t))
	for _, setting := range settings {
		harness.MustRun(t, "config", "set", "brokers", setting, "-b", upgraded.Address)
	}
}
