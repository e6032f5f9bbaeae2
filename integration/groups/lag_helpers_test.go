//go:build integration

package groups

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/grouptest"
	"github.com/klamm/klamm/protocol"
)

// lagSettings are those of all nodes.
var lagSettings = grouptest.Settings(
	harness.WithMetrics, "klamm.metrics.lag.interval.ms=50", "log.cleaner.backoff.ms=50", "offsets.topic.num.partitions=1",
	"transaction.state.log.num.partitions=1", "transaction.state.log.replication.factor=1", "transaction.state.log.min.isr=1",
	"share.coordinator.state.topic.num.partitions=4", "share.coordinator.state.topic.replication.factor=1", "share.coordinator.state.topic.min.isr=1",
)

// observed is a cluster in which broker 1 coordinates all groups.
type observed struct {
	*harness.World
	coordinator *harness.Node
	flags       []string // with which commands reach the cluster
}

func newObserved(t *testing.T, c *harness.Cluster, opts ...kgo.Opt) *observed {
	t.Helper()
	opts = append(opts, kgo.MetadataMinAge(50*time.Millisecond), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	w := &observed{World: harness.NewWorld(t, c, opts...), coordinator: c.Node(1), flags: []string{"-b", c.Nodes[len(c.Nodes)-1].Address}}
	w.Pause = 20 * time.Millisecond
	w.CreateOn(protocol.OffsetsTopic, []int32{1})
	return w
}

// startNode starts one node with the topic "orders", of two partitions.
func startNode(t *testing.T, more ...string) *observed {
	t.Helper()
	w := newObserved(t, &harness.Cluster{Nodes: []*harness.Node{harness.Start(t, slices.Concat(lagSettings, more)...)}})
	w.CreateOn("orders", []int32{1}, []int32{1})
	return w
}

// assignable returns how many partitions or tasks a group has that reads two partitions.
func assignable(t grouptest.Type) int {
	if t == grouptest.Streams {
		return 4
	}
	return 2
}

// produce writes one record of each age, all with the same key.
func (w *observed) produce(topic string, partition int32, key string, ages ...time.Duration) {
	w.T.Helper()
	for _, age := range ages {
		r := &kgo.Record{Topic: topic, Partition: partition, Key: []byte(key), Value: []byte("value"), Timestamp: time.Now().Add(-age)}
		if err := w.Client.ProduceSync(w.Within(), r).FirstErr(); err != nil {
			w.T.Fatalf("produce to %s: %v", topic, err)
		}
	}
}

// awaitMetrics waits until one scrape of the coordinator satisfies ok.
func (w *observed) awaitMetrics(what string, ok func(series map[string]float64) bool) {
	w.T.Helper()
	var last map[string]float64
	done := false
	defer func() {
		for _, name := range slices.Sorted(maps.Keys(last)) {
			if !done && strings.Contains(name, "group") {
				w.T.Log(name, last[name])
			}
		}
	}()
	w.Await(what, func() (served bool) {
		last, served = w.coordinator.Metrics()
		return served && ok(last)
	})
	done = true
}

// awaitSeries waits until the coordinator serves all these values.
func (w *observed) awaitSeries(want map[string]float64) {
	w.T.Helper()
	w.awaitMetrics(fmt.Sprint(want), func(series map[string]float64) bool {
		for name, value := range want {
			if got, ok := series[name]; !ok || got != value {
				return false
			}
		}
		return true
	})
}

func lagSeries(unit, group, topic string) string {
	return fmt.Sprintf("klamm_group_lag_%s{group=%q,topic=%q}", unit, group, topic)
}

// awaitLag waits for a lag whose oldest record was produced with an age, in whole hours.
func (w *observed) awaitLag(group, topic string, records float64, age time.Duration) {
	w.T.Helper()
	w.awaitMetrics(fmt.Sprintf("a lag of %v records and %v of %s in %s", records, age, group, topic), func(series map[string]float64) bool {
		gotRecords, hasRecords := series[lagSeries("records", group, topic)]
		seconds, hasSeconds := series[lagSeries("seconds", group, topic)]
		gotAge := time.Duration(seconds * float64(time.Second))
		return hasRecords && hasSeconds && gotRecords == records && gotAge.Truncate(time.Hour) == age && (seconds == 0) == (records == 0)
	})
}

// awaitNoLag waits until a lag is not served, and so many are left out for a reason.
func (w *observed) awaitNoLag(group, topic, reason string, omitted float64) {
	w.T.Helper()
	w.awaitMetrics(fmt.Sprintf("no lag of %s in %s, and %v omitted as %s", group, topic, omitted, reason), func(series map[string]float64) bool {
		_, hasRecords := series[lagSeries("records", group, topic)]
		_, hasSeconds := series[lagSeries("seconds", group, topic)]
		got, measured := series[fmt.Sprintf("klamm_group_lag_omitted{reason=%q}", reason)]
		return !hasRecords && !hasSeconds && measured && got == omitted
	})
}
