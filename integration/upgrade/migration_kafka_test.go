//go:build integration

package upgrade

import (
	"strconv"
	"strings"
	"testing"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

func eachKafka(t *testing.T, test func(*testing.T, harness.Kind)) {
	harness.Soak(t)
	for _, kafka := range []harness.Kind{harness.Kafka, harness.Kafka39} {
		t.Run(string(kafka), func(t *testing.T) {
			t.Setenv("KLAMM_NODE", string(kafka))
			test(t, kafka)
		})
	}
}

func (w *migrated) expectNoBlockers() {
	w.T.Helper()
	w.Await("a cluster without blockers", func() bool {
		r := w.check("-b", clustertest.Servers(w.World))
		w.T.Logf("%+v", r)
		return len(r.Blockers) == 0
	})
	for _, n := range w.All() {
		if r := w.check(n.Config()); len(r.Blockers) > 0 {
			w.T.Fatalf("%+v", r)
		}
	}
}

// goBack reverts stopped nodes, and starts Kafka on them.
func goBack(kafka harness.Kind, nodes ...*harness.Node) {
	for _, n := range nodes {
		n.Revert()
		n.Become(kafka)
	}
	(&harness.Cluster{Nodes: nodes}).Restart()
}

func TestCombinedNodesMoveFromKafkaAndBack(t *testing.T) {
	eachKafka(t, func(t *testing.T, kafka harness.Kind) {
		w := newMigrated(t, harness.StartCluster(t, 3, migrationSettings...))
		w.write("kafka")
		w.expectNoBlockers()

		// One node alone cannot move, and can return.
		first := w.Nodes[0]
		if _, errOut, ok := harness.Run(t, "migrate", "node", first.Config()); ok || !strings.Contains(errOut, "stop its node first") {
			t.Fatalf("on a running node: %s", errOut)
		}
		first.Stop()
		if _, errOut, ok := harness.Run(t, "migrate", "node", first.Config(), "--timeout", "5s"); ok || !strings.Contains(errOut, "still runs Apache Kafka") {
			t.Fatalf("beside Kafka's controllers: %s", errOut)
		}
		check.Contains(t, first.Refuses("a frozen log"), "1000")
		goBack(kafka, first)
		w.write("abandoned")

		harness.StopVoters(w.Nodes...)
		harness.Migrate(t, w.Nodes...)
		w.write("klamm")
		w.SameMetadata(w.Nodes...)

		harness.StopVoters(w.Nodes...)
		goBack(kafka, w.Nodes...)
		w.write("back")
	})
}

func TestKilledKafkaNodeMovesWithoutALoss(t *testing.T) {
	moveTwiceWithoutALoss(t, (*harness.Node).Kill)
}

func TestStoppedKafkaNodeMovesWithoutALoss(t *testing.T) {
	moveTwiceWithoutALoss(t, (*harness.Node).Stop)
}

// The second round finds klamm's own record of a boot, which is outdated by then.
func moveTwiceWithoutALoss(t *testing.T, stopKafka func(*harness.Node)) {
	eachKafka(t, func(t *testing.T, kafka harness.Kind) {
		c := harness.StartCluster(t, 1, "broker.session.timeout.ms=4000", "broker.heartbeat.interval.ms=500")
		w, n := newMigrated(t, c), c.Nodes[0]
		w.CreateOn("t", []int32{1})
		var written []string
		for _, value := range []string{"first", "second"} {
			w.Produce("t", value)
			written = append(written, value)
			stopKafka(n)
			harness.Migrate(t, n)
			w.MustHave("t", written)
			if losses := clustertest.Decode[admin.Losses](t, "partition", "losses", "--json", "-b", n.Address); len(losses.Losses) > 0 {
				t.Fatalf("the %s migration lists losses: %v", value, losses.Losses)
			}
			n.Stop()
			goBack(kafka, n)
		}
	})
}

func TestDynamicQuorumMovesFromKafkaAndBack(t *testing.T) {
	eachKafka(t, func(t *testing.T, kafka harness.Kind) {
		w := newMigrated(t, harness.StartDynamic(t, 3, 0, 3, migrationSettings...))
		w.write("kafka")
		w.expectNoBlockers()
		for i, n := range w.Nodes {
			harness.MustRun(t, "can-stop", strconv.Itoa(i+1), "--wait", w.Patience.String(), "-b", clustertest.Servers(w.World))
			n.Stop()
			harness.Migrate(t, n)
		}
		// The first controller's log lacks a topic.
		w.Controllers[0].Stop()
		w.write("brokers")
		harness.StopVoters(w.Controllers[1:]...)
		harness.Migrate(t, w.Controllers...)
		w.write("klamm")
		w.SameMetadata(w.All()...)

		w.Controllers[0].Stop()
		w.write("lagging")
		harness.StopVoters(w.Controllers[1:]...)
		goBack(kafka, w.Controllers...)
		w.Nodes[0].Stop()
		goBack(kafka, w.Nodes[0])
		w.write("back")
	})
}
