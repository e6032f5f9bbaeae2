//go:build integration

package replication

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/requests"
)

// event is a line of klamm metadata history --json.
type event struct {
	Type    string `json:"type"`
	Cause   string `json:"cause"`
	Changes []struct {
		Path string `json:"path"`
	} `json:"changes"`
}

// partitionHistory returns a partition's history from node 1's metadata.
func partitionHistory(w *harness.World, partition string) (events []event) {
	w.T.Helper()
	out := harness.MustRun(w.T, "metadata", "history", "--json", w.Nodes[0].Data(), "partition", partition)
	for line := range strings.Lines(out) {
		var e event
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			w.T.Fatalf("%q: %v", line, err)
		}
		events = append(events, e)
	}
	return events
}

// countCauses counts the causes of the changes to a topic's partitions. It fails the test for a
// change without one.
func countCauses(w *harness.World, topic string) map[string]int {
	w.T.Helper()
	said := make(map[string]int)
	for _, p := range w.Partitions(topic) {
		for _, e := range partitionHistory(w, fmt.Sprintf("%s/%d", topic, p.Partition)) {
			if e.Cause == "" && e.Type != "" {
				w.T.Errorf("%s of %s-%d says no cause: %+v", e.Type, topic, p.Partition, e.Changes)
			}
			said[e.Cause]++
		}
	}
	return said
}

// awaitFenced waits until Metadata responses omit a broker.
func awaitFenced(w *harness.World, id int32) {
	w.T.Helper()
	w.Await(fmt.Sprintf("broker %d to be fenced", id), func() bool {
		resp := harness.Ask[*kmsg.MetadataResponse](w, harness.MetadataRequest("t"))
		return !slices.ContainsFunc(resp.Brokers, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == id })
	})
}

// The metadata records a cause for each kind of ISR change and leader change.
func TestCauses(t *testing.T) {
	t.Parallel()
	w := startWithQuickClient(t, "replica.lag.time.max.ms=1000", "broker.session.timeout.ms=600000", "auto.leader.rebalance.enable=false")
	w.Create("t", 1)
	w.AwaitISR("t", 1, 2, 3)
	w.Produce("t", "a")
	next := w.Leader("t")
	w.Node(next).Stop()
	w.AwaitISR("t", w.Others(next)...)
	w.Node(next).Restart()
	w.AwaitISR("t", 1, 2, 3)
	leads := w.Leader("t")
	slow := w.Others(leads)[0]
	if slow == w.Controller() {
		slow = w.Others(leads)[1]
	}
	w.Node(slow).Signal(syscall.SIGSTOP)
	w.Produce("t", "b")
	w.AwaitISR("t", w.Others(slow)...)
	w.Node(slow).Signal(syscall.SIGCONT)
	w.AwaitISR("t", 1, 2, 3)
	preferred := w.Partitions("t")[0].Replicas[0]
	if preferred != leads {
		harness.Ask[*kmsg.ElectLeadersResponse](w, requests.ElectLeaders(requests.Preferred, "t", 0))
		w.Await("the preferred leader", func() bool { return w.Leader("t") == preferred })
	}
	// This broker has run for a while, and is killed again as soon as it is back.
	killed := leads
	w.Node(killed).Kill()
	w.AwaitISR("t", w.Others(killed)...)
	for range 3 {
		w.Node(killed).Restart()
		w.Node(killed).Kill()
		awaitFenced(w, killed)
	}
	w.Node(killed).Restart()
	w.AwaitISR("t", 1, 2, 3)
	said := countCauses(w, "t")
	for _, part := range []string{
		fmt.Sprintf("lag of %d", slow), fmt.Sprintf("%d caught up", slow), "preferred election",
		fmt.Sprintf("broker %d: process gone", killed), fmt.Sprintf("%d caught up", killed),
		fmt.Sprintf("broker %d: controlled shutdown", next), fmt.Sprintf("%d caught up", next),
	} {
		found := part == "preferred election" && preferred == leads
		for cause := range said {
			found = found || strings.Contains(cause, part)
		}
		if !found {
			t.Errorf("nothing says %q: %v", part, said)
		}
	}
}

// A broker that leads a third of many partitions is killed and restarted. Every partition gets a
// leader and a full ISR again, and the recorded causes are the expected ones.
func TestManyPartitions(t *testing.T) {
	t.Parallel()
	const partitions = 1000
	w := startWithQuickClient(t)
	w.Create("many", partitions)
	w.AwaitISR("many", 1, 2, 3)
	victim := w.Controller()%3 + 1
	w.Node(victim).Kill()
	killed := time.Now()
	w.AwaitISR("many", w.Others(victim)...)
	t.Logf("%d partitions have lost a replica, and a third of them their leader: %v", partitions, time.Since(killed).Round(time.Millisecond))
	w.Produce("many", "while", "it", "is", "away")
	w.Node(victim).Restart()
	started := time.Now()
	w.AwaitISR("many", 1, 2, 3)
	t.Logf("all of them are in sync again: %v", time.Since(started).Round(time.Millisecond))
	w.MustHave("many", []string{"while", "it", "is", "away"})
	for _, p := range []string{"many/0", "many/1", "many/2", fmt.Sprint("many/", partitions-1)} {
		var gone, back bool
		for _, e := range partitionHistory(w, p) {
			gone = gone || strings.Contains(e.Cause, fmt.Sprintf("broker %d: process gone", victim))
			back = back || strings.Contains(e.Cause, fmt.Sprintf("%d caught up", victim))
		}
		if !gone || !back {
			t.Errorf("%s: it left: %t, it came back: %t", p, gone, back)
		}
	}
}
