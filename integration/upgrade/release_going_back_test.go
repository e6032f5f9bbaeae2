//go:build integration

package upgrade

import (
	"fmt"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/mirrortest"
)

// This is the procedure of docs/operate/upgrading.md.
func TestReleaseBeforeThisBuildKeepsMirrorsPoliciesAndTheBalancer(t *testing.T) {
	t.Parallel()
	releases := harness.Releases(t)
	last := harness.Release(t, releases[len(releases)-1])
	m := mirrortest.New(mirrortest.StartSource(t, mirrortest.SourceConfig{}))
	m.Target = harness.NewWorld(t, harness.StartCluster(t, 3, append(m.Settings(3), "offsets.topic.num.partitions=3")...))
	source, target := m.Source.World, m.Target
	for _, topic := range []string{"orders", "gone"} {
		clustertest.CreateTopic(source, topic, 1)
		mirrortest.Write(source, topic, 0, "first")
	}
	m.Run(0, "mirror create old --topics .* $S --yes")
	m.MustBeEqual("orders")
	m.MustBeEqual("gone")
	clustertest.Expect(t, "", []string{"topic", "delete", "gone", "--yes", "-b", source.Node(1).Address}, 0, "")
	m.AwaitOutput("mirror status old", "kept")
	target.Create("ledger", 1)
	m.Run(0, "config set brokers klamm.policy.protected.topics=ledger klamm.balancer.mode=repair")

	for id := int32(1); id <= 3; id++ {
		target.AwaitCanStop(id)
		n := target.Node(id)
		n.Stop()
		n.Use(last)
		n.Restart()
		target.Client = target.NewClient() // without the closed connections
		target.AwaitISR("orders", 1, 2, 3)
		mirrortest.Write(source, "orders", 0, fmt.Sprint("stage-", id))
		m.MustBeEqual("orders")
	}
	target.MustHave("gone", []string{"first"})
	m.AwaitExit(1, "topic delete ledger --yes", "is protected")
	m.AwaitOutput("balancer status", "repair")
}
