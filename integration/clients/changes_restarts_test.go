//go:build integration

package clients

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/protocol"
)

var restarts = flag.Int("restarts", 6, "the number of restarts in TestLibrdkafkaHangsInRollingRestarts")

const (
	// exposedProducers is how many producers lose their group's coordinator in each restart.
	exposedProducers = 8
	// downtime is the time between a broker's exit and its start.
	downtime = 3 * time.Second
	// hangTime is how long a producer may go without a commit once the broker is back.
	hangTime = 20 * time.Second
)

// TestLibrdkafkaHangsInRollingRestarts prints how many producers never commit again after the
// coordinator of their offsets was restarted. That depends on timing, so it only fails if a
// producer gets an error and does not recover.
func TestLibrdkafkaHangsInRollingRestarts(t *testing.T) {
	harness.Soak(t)
	w := harness.NewWorld(t, harness.StartCluster(t, 3,
		"offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3", "auto.leader.rebalance.enable=false"))
	w.Pause = 100 * time.Millisecond
	w.Create("t", 3)
	w.Commit("creates the offsets topic", "t", 0)
	hung := 0
	for round := range *restarts {
		n := countHangs(w, int32(round%3+1), fmt.Sprint("round", round))
		t.Logf("restart %d: %d of %d producers hung", round+1, n, exposedProducers)
		hung += n
	}
	t.Logf("%d of %d librdkafka producers hung in %d restarts", hung, *restarts*exposedProducers, *restarts)
}

// groupsAt returns names of groups that a broker coordinates, after electing the preferred leaders.
func groupsAt(w *harness.World, broker int32, prefix string) (groups []string) {
	admin, candidates := kadm.NewClient(w.NewClient()), clustertest.Numbered(prefix, 10*exposedProducers)
	for _, topic := range []string{"t", protocol.OffsetsTopic, protocol.TransactionStateTopic} {
		if w.Partitions(topic) == nil {
			continue // no producer has run yet
		}
		w.AwaitISR(topic, 1, 2, 3)
		w.Await("the preferred leaders of "+topic, func() bool {
			_, err := admin.ElectLeaders(w.Within(), kadm.ElectPreferredReplica, kadm.TopicsSet{topic: {0: {}, 1: {}, 2: {}}})
			for _, p := range w.Partitions(topic) {
				if p.Leader != p.Replicas[0] {
					return false
				}
			}
			return err == nil
		})
	}
	w.Await("groups of the broker", func() bool {
		found := kadm.NewClient(w.NewClient()).FindGroupCoordinators(w.Within(), candidates...)
		groups = slices.DeleteFunc(slices.Clone(candidates), func(g string) bool { return found[g].Err != nil || found[g].NodeID != broker })
		return len(groups) >= exposedProducers
	})
	return groups[:exposedProducers]
}

// countHangs restarts a broker under new producers.
func countHangs(w *harness.World, broker int32, prefix string) int {
	groups := groupsAt(w, broker, prefix)
	var mu sync.Mutex
	commits, failures := make(map[string]int), make(map[string]string)
	command := scriptCommand(w.T, harness.Python, "librdkafka_offsets.py", append([]string{strings.Join(w.Bootstrap(), ","), "t"}, groups...)...)
	process := harness.StartProcess(w.T, "librdkafka", command, func(line string) {
		mu.Lock()
		defer mu.Unlock()
		if name, event, _ := strings.Cut(line, " "); event == "committed" {
			commits[name]++
			delete(failures, name)
		} else {
			failures[name] = event
		}
	})
	// stalled returns the producers that have not committed several times since the last reset.
	stalled := func() []string {
		mu.Lock()
		defer mu.Unlock()
		return slices.DeleteFunc(slices.Clone(groups), func(g string) bool { return commits[g] >= 3 })
	}
	w.Await("all producers to commit", func() bool { return len(stalled()) == 0 })
	w.Node(broker).Stop()
	time.Sleep(downtime)
	w.Node(broker).Restart()
	w.Client = w.NewClient()
	w.AwaitISR(protocol.OffsetsTopic, 1, 2, 3)
	mu.Lock()
	clear(commits)
	mu.Unlock()
	deadline := time.Now().Add(hangTime)
	w.Await("the producers to commit or hang", func() bool { return len(stalled()) == 0 || time.Now().After(deadline) })
	hung := stalled()
	process.End(patience)
	for _, name := range hung {
		if failure, ok := failures[name]; ok {
			w.T.Errorf("%s %s", name, failure)
		}
	}
	return len(hung)
}
