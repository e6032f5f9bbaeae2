//go:build integration

package upgrade

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

// The first release ignored its authorizer, and its nodes are anonymous. Its upgrade step keeps their quorum.
func TestReleaseAnonymousPeersNeedSuperUsers(t *testing.T) {
	t.Parallel()
	w := startRelease(t, harness.FirstRelease, false, harness.Authorizer...)
	w.Create("load", 3)
	w.AwaitISR("load", 1, 2, 3)
	load := clustertest.StartLoad(w, "load", clustertest.LoadConfig{Sync: true, Options: []kgo.Opt{kgo.RecordPartitioner(kgo.RoundRobinPartitioner())}})
	for id := int32(1); id <= 3; id++ {
		w.AwaitCanStop(id)
		n := w.Node(id)
		n.Stop()
		n.Use(harness.Binary(t))
		if log := n.Refuses("anonymous voters"); !strings.Contains(log, "Add User:ANONYMOUS to super.users") {
			t.Fatalf("the error does not name the step:\n%s", log)
		}
		n.Configure("super.users=User:admin;User:ANONYMOUS")
		n.Restart()
		w.AwaitISR("load", 1, 2, 3)
	}
	w.MustHave("load", load.Stop())
	w.SameMetadata(w.Nodes...)
}
