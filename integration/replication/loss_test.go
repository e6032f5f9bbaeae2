//go:build integration

package replication

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/protocol"
)

// startApart starts a dedicated controller and three brokers, so that any broker may be down.
func startApart(t *testing.T) *harness.World {
	t.Helper()
	c := harness.StartSplit(t, make([]harness.Kind, 1), make([]harness.Kind, 3), "auto.create.topics.enable=false")
	return harness.NewWorld(t, c)
}

// electUnclean holds an unclean election of partition 0, which must elect the given broker. It
// retries until the controller has noticed which brokers are running.
func electUnclean(w *harness.World, topic string, to int32) {
	w.T.Helper()
	req := requests.ElectLeaders(requests.Unclean, topic, 0)
	w.Await("an unclean election", func() bool {
		resp := harness.Ask[*kmsg.ElectLeadersResponse](w, req)
		switch code := protocol.Error(resp.Topics[0].Partitions[0].ErrorCode); code {
		case protocol.None:
			return true
		case protocol.ErrElectionNotNeeded:
			parts := w.Partitions(topic)
			return len(parts) > 0 && parts[0].Leader == to
		case protocol.ErrEligibleLeadersNotAvailable:
			return false
		default:
			w.T.Fatal(code)
		}
		return false
	})
}

// An unclean election reports its loss. It reports the first lost offset at once, and the whole
// range when a replica with more records returns, both in the leader's log and as the cause in the
// metadata. The committed offset is known after a clean shutdown, but not after a kill.
func TestLossStatement(t *testing.T) {
	t.Parallel()
	for _, how := range []struct {
		name string
		end  func(*harness.Node)
		want string
	}{
		{"stopped", (*harness.Node).Stop, "lost: offsets 10 to 14, which had been committed"},
		{"killed", (*harness.Node).Kill, "lost: offsets 10 to 14, "},
	} {
		t.Run(how.name, func(t *testing.T) {
			w := startApart(t)
			w.CreateOn("t", []int32{1, 2})
			kept := clustertest.Numbered("kept", 10)
			w.Produce("t", kept...)
			w.Node(2).Kill()
			w.AwaitISR("t", 1)
			w.Produce("t", clustertest.Numbered("lost", 5)...)
			how.end(w.Node(1))
			w.Node(2).Restart()
			electUnclean(w, "t", 2)
			w.AwaitISR("t", 2)
			w.Logged(w.Node(2), `"offset":10,`)
			w.Logged(w.Node(2), "unclean leader election: records from this offset on may be lost")
			after := clustertest.Numbered("after", 3)
			w.Produce("t", after...)
			w.Node(1).Restart()
			w.AwaitISR("t", 1, 2)
			w.Logged(w.Node(2), `"replica":1,"from":10,"to":15,`)
			w.MustHave("t", append(kept, after...))
			history := harness.MustRun(t, "metadata", "history", w.Controllers[0].Data(), "partition", "t/0")
			check.Contains(t, history, "unclean election", how.want)
		})
	}
}

// An empty replica is elected. The loss of all records is reported, and the replica that had them
// rejoins.
func TestLossOfAll(t *testing.T) {
	t.Parallel()
	w := startApart(t)
	w.CreateOn("t", []int32{1})
	w.Produce("t", clustertest.Numbered("lost", 5)...)
	w.Node(3).Kill()
	w.Move("t", []int32{1, 3})
	w.Node(1).Stop()
	w.Node(3).Restart()
	electUnclean(w, "t", 3)
	w.AwaitISR("t", 3)
	after := clustertest.Numbered("after", 3)
	w.Produce("t", after...)
	w.Node(1).Restart()
	w.AwaitISR("t", 1, 3)
	w.MustHave("t", after)
	w.Logged(w.Node(3), `"replica":1,"from":0,"to":5,"committed":5,`)
	history := harness.MustRun(t, "metadata", "history", w.Controllers[0].Data(), "partition", "t/0")
	if want := "lost: offsets 0 to 4, which had been committed"; !strings.Contains(history, want) {
		t.Errorf("no %q in:\n%s", want, history)
	}
}
