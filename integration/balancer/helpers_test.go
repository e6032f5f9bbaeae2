//go:build integration

package balancer

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/internal/cluster/balancerstate"
)

// small keeps the internal topics small, and lets the tests read the metrics.
var small = []string{"offsets.topic.num.partitions=2", "transaction.state.log.num.partitions=2", "min.insync.replicas=2", harness.WithMetrics}

type world struct{ *harness.World }

func newWorld(t *testing.T, c *harness.Cluster) world { return world{harness.NewWorld(t, c)} }

// enable sets a mode with a delay of two seconds. The balancer's ten minutes become four seconds.
func (w world) enable(mode balancerstate.Mode, more ...string) {
	w.T.Helper()
	changes := []string{config.BalancerModeKey + "=" + string(mode), config.BalancerIntervalKey + "=200", config.BalancerReplaceAfterKey + "=2000"}
	changes = slices.DeleteFunc(changes, func(change string) bool {
		key, _, _ := strings.Cut(change, "=")
		return slices.ContainsFunc(more, func(other string) bool { return strings.HasPrefix(other, key+"=") })
	})
	w.configure(append(changes, more...)...)
}

func (w world) configure(changes ...string) {
	w.T.Helper()
	clustertest.Configure(w.World, kmsg.ConfigResourceTypeBroker, "", changes...)
}

// args are those of a command for broker 1, which no test kills.
func (w world) args(command string) []string {
	return append(strings.Fields(command), "-b", w.Node(1).Address)
}

func (w world) run(command string, parts ...string) string {
	w.T.Helper()
	out, _ := clustertest.Expect(w.T, "", w.args(command), 0, parts...)
	return out
}

func (w world) awaitOutput(command, part string) {
	w.T.Helper()
	var last string
	if !check.Poll(w.T, w.Patience, 20*w.Pause, func() bool {
		last, _, _ = harness.Run(w.T, w.args(command)...)
		return strings.Contains(last, part)
	}) {
		w.T.Fatalf("klamm %s does not print %q:\n%s", command, part, last)
	}
}

func (w world) status() admin.BalancerStatus {
	w.T.Helper()
	return clustertest.Decode[admin.BalancerStatus](w.T, w.args("balancer status --json")...)
}

// partitions returns those of all topics, as broker 1 knows them.
func (w world) partitions() (all []kmsg.MetadataResponseTopicPartition) {
	w.T.Helper()
	for _, t := range harness.AskAt[*kmsg.MetadataResponse](w.World, 1, new(kmsg.MetadataRequest)).Topics {
		all = append(all, t.Partitions...)
	}
	return all
}

func (w world) replicasOn(id int32) (count int) {
	w.T.Helper()
	for _, p := range w.partitions() {
		if slices.Contains(p.Replicas, id) {
			count++
		}
	}
	return count
}

// awaitRepair waits until every partition has three replicas in sync, and none on a broker.
func (w world) awaitRepair(dead int32) {
	w.T.Helper()
	w.Await("three replicas in sync on the other brokers", func() bool {
		return !slices.ContainsFunc(w.partitions(), func(p kmsg.MetadataResponseTopicPartition) bool {
			return len(p.Replicas) != 3 || len(p.ISR) != 3 || slices.Contains(p.Replicas, dead)
		})
	})
}

// moves returns how many moves broker 1 has started.
func (w world) moves() (count float64) {
	w.T.Helper()
	series, ok := w.Node(1).Metrics()
	check.Equal(w.T, "the metrics are served", ok, true)
	for name, value := range series {
		if strings.HasPrefix(name, "klamm_balancer_moves_total{") {
			count += value
		}
	}
	return count
}

// fill writes uncompressed records of 64 KiB to each partition.
func (w world) fill(topic string, partitions int32, bytes int) {
	w.T.Helper()
	const size = 64 << 10
	client := w.NewClient(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	for p := range partitions {
		var records []*kgo.Record
		for range bytes / size {
			records = append(records, &kgo.Record{Topic: topic, Partition: p, Value: make([]byte, size)})
		}
		check.NoError(w.T, client.ProduceSync(w.Within(), records...).FirstErr())
	}
}
