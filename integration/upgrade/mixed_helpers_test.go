//go:build integration

package upgrade

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
)

var kafkaControllers = flag.Int("controllers", 1, "how many controllers of Apache Kafka's a cluster has")

// kinds are so many nodes of a kind.
func kinds(count int, kind harness.Kind) []harness.Kind {
	return slices.Repeat([]harness.Kind{kind}, count)
}

// mixedSettings are those of all nodes.
var mixedSettings = []string{
	"auto.create.topics.enable=false",
	"min.insync.replicas=2",
	"offsets.topic.replication.factor=3",
	"offsets.topic.num.partitions=6",
	"group.initial.rebalance.delay.ms=0",
	"log.cleaner.backoff.ms=200",
	// Kafka's controllers detect a dead broker only by this timeout.
	"broker.session.timeout.ms=4000",
	"broker.heartbeat.interval.ms=500",
	"auto.leader.rebalance.enable=false", // the tests say who leads
}

func startMixed(t *testing.T, controllers, brokers []harness.Kind) *harness.World {
	t.Helper()
	return newWorld(t, harness.StartSplit(t, controllers, brokers, mixedSettings...))
}

// startKafka starts Apache Kafka's controllers, in a dynamic quorum, and three brokers.
func startKafka(t *testing.T, controllers int) *harness.World {
	t.Helper()
	t.Setenv("KLAMM_NODE", string(harness.Kafka))
	return newWorld(t, harness.StartDynamic(t, controllers, 0, 3, mixedSettings...))
}

func newWorld(t *testing.T, c *harness.Cluster) *harness.World {
	t.Helper()
	return harness.NewWorld(t, c, kgo.MetadataMinAge(100*time.Millisecond))
}

// electPreferred makes each partition's first replica its leader. That replica must be in sync.
func electPreferred(w *harness.World, topic string) {
	w.T.Helper()
	req := &kmsg.ElectLeadersRequest{TimeoutMillis: 30_000}
	w.Await("the first replicas to lead "+topic, func() bool {
		harness.Ask[*kmsg.ElectLeadersResponse](w, req)
		parts := w.Partitions(topic)
		return len(parts) > 0 && !slices.ContainsFunc(parts, func(p kmsg.MetadataResponseTopicPartition) bool { return p.Leader != p.Replicas[0] })
	})
}

// activeController is the active controller.
func activeController(w *harness.World) *harness.Node {
	w.T.Helper()
	return w.Controllers[w.Controller()-101]
}

// everyBroker are the ids of all brokers.
func everyBroker(w *harness.World) (ids []int32) {
	for i := range w.Nodes {
		ids = append(ids, int32(i+1))
	}
	return ids
}

// moveAndAwait reassigns partitions, and waits until the moves are complete.
func moveAndAwait(w *harness.World, topic string, targets ...[]int32) {
	w.T.Helper()
	w.Move(topic, targets...)
	w.Await(fmt.Sprintf("%s to be on %v", topic, targets), func() bool {
		parts := w.Partitions(topic)
		return len(parts) == len(targets) && !slices.ContainsFunc(parts, func(p kmsg.MetadataResponseTopicPartition) bool {
			want := targets[p.Partition]
			return !slices.Equal(p.Replicas, want) || len(p.ISR) != len(want) || !slices.Contains(want, p.Leader)
		})
	})
}

// verifyReplicas runs klamm partition verify on topics.
func verifyReplicas(w *harness.World, topics ...string) {
	w.T.Helper()
	for _, topic := range topics {
		if out, errOut, ok := harness.Run(w.T, "replicas", "verify", topic, "--timeout", w.Patience.String(), "--bootstrap-server", strings.Join(w.Bootstrap(), ",")); !ok {
			w.T.Errorf("replicas verify %s:\n%s%s", topic, out, errOut)
		}
	}
}
