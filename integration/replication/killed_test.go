//go:build integration

package replication

import (
	"flag"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

var kills = flag.Int("kills", 30, "how often a leader is killed")

func startWithQuickClient(t *testing.T, settings ...string) *harness.World {
	t.Helper()
	settings = append([]string{"auto.create.topics.enable=false", "min.insync.replicas=2"}, settings...)
	// By default a client looks for another leader after up to five seconds.
	return harness.NewWorld(t, harness.StartCluster(t, 3, settings...), kgo.MetadataMinAge(100*time.Millisecond))
}

// verifyReplicas runs klamm partition verify on a topic.
func verifyReplicas(w *harness.World, topic string) (out string, equal bool) {
	w.T.Helper()
	stdout, stderr, ok := harness.Run(w.T, "replicas", "verify", topic, "--bootstrap-server", strings.Join(w.Bootstrap(), ","))
	return stdout + stderr, ok
}

// The leader is killed repeatedly under load.
func TestLeaderKilledAgainAndAgain(t *testing.T) {
	t.Parallel()
	w := startWithQuickClient(t)
	w.Create("t", 3)
	w.AwaitISR("t", 1, 2, 3)
	// At full speed the producers would starve the nodes.
	l := clustertest.StartLoad(w, "t", clustertest.LoadConfig{
		Producers: 2, Burst: 50, Pause: 5 * time.Millisecond, Options: []kgo.Opt{kgo.ProducerLinger(time.Millisecond), kgo.MaxBufferedRecords(200)},
	})
	l.AwaitMore(1000)
	var gaps []time.Duration
	for range *kills {
		victim := w.Leader("t")
		w.Node(victim).Kill()
		l.AwaitMore(1000)
		gaps = append(gaps, l.TakeGap())
		w.Node(victim).Restart()
		w.AwaitISR("t", 1, 2, 3)
	}
	slices.Sort(gaps)
	t.Logf("%d kills: without an acknowledged record for %v, median %v", len(gaps), gaps[len(gaps)-1], gaps[len(gaps)/2])
	l.MustHaveEachOnce()
	out, equal := verifyReplicas(w, "t")
	if !equal || strings.Count(out, "of brokers 1,2,3 are equal") != 3 {
		t.Errorf("replicas verify:\n%s", out)
	}
	countCauses(w, "t")
	w.SameLogs("t")
}
