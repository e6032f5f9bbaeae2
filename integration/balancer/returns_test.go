//go:build integration

package balancer

import (
	"slices"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/internal/cluster/balancerstate"
)

func TestReturnedBrokerReportsItsStraysAndKeepsTheLastCopy(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	w := newWorld(t, harness.StartLed(t, 5, append(slices.Clone(small), "min.insync.replicas=1")...))
	w.CreateOn("bulk", []int32{1, 2, 4})
	w.CreateOn("two", []int32{4, 5})
	w.fill("bulk", 1, 20<<20)
	w.fill("two", 1, 64<<10)
	w.Node(5).Kill()
	w.fill("two", 1, 64<<10)
	w.Node(4).Kill()
	w.Node(5).Restart()
	w.awaitOutput("partition recover two/0 --yes", "elected")
	w.run("partition acknowledge --all --yes")
	w.enable(balancerstate.RepairOnly)
	w.Await("the repairs", func() bool { return w.replicasOn(4) == 0 })

	w.Node(4).Restart()
	w.awaitOutput("cluster health", "broker 4 keeps 20.")
	w.run("partition losses", "two", "may have them in a stray log that ends at offset 2")
	remove := func() string {
		clustertest.Expect(t, "", []string{"log", "strays", "--remove", w.Node(4).Data()}, 0)
		left, _ := clustertest.Expect(t, "", []string{"log", "strays", w.Node(4).Data()}, 0)
		return left
	}
	check.Contains(t, remove(), "it may have records of a loss that is not acknowledged", "in 2 logs")
	w.run("partition acknowledge two/0 --yes")
	check.Contains(t, remove(), "no stray logs")
}
