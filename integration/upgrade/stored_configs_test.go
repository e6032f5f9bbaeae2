//go:build integration

package upgrade

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

// storeAtController sends broker configs to the controller of a single node, so that no broker checks them.
func storeAtController(w *harness.World, broker string, settings ...string) protocol.Error {
	w.T.Helper()
	conn, err := client.Dial(w.Within(), w.Nodes[0].Controller, client.Config{})
	check.NoError(w.T, err)
	defer conn.Close()
	resp, err := requests.AlterConfigs(requests.Changes(kmsg.ConfigResourceTypeBroker, broker, settings...)).RequestWith(w.Within(), conn)
	check.NoError(w.T, err)
	return protocol.Error(resp.Resources[0].ErrorCode)
}

func TestMigrationStopsAtARetentionThatKafkaHasRejected(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	n := harness.Configured(t, harness.Kafka, "log.retention.hours=-1")
	n.Format()
	n.Restart()
	w := n.World()
	check.Equal(t, "a missing class", storeAtController(w, "", "metric.reporters=no.Such", "log.retention.ms=60000"), protocol.None)
	w.Await("a blocker", func() bool {
		stdout, _, ok := harness.Run(t, "migrate", "check", "-b", n.Address)
		return !ok && strings.Contains(stdout, "log.retention.ms is not in effect, and could delete records")
	})

	check.Equal(t, "a value out of range", storeAtController(w, "", "log.roll.ms=0"), protocol.None)
	n.Stop()
	const reason = "klamm would apply log.retention.ms=60000, but Kafka may have rejected it"
	clustertest.Expect(t, "", []string{"migrate", "node", n.Config()}, 1, reason)
	n.Become(harness.Klamm)
	n.Refuses(reason)
	n.Refuses(reason) // a refused start does not count as the first one
	n.Configure("log.retention.ms=60000")
	n.Restart()
}

// The test follows the page on upgrades. The controller of bfd54c24 stores any broker config, as Kafka's does.
func TestReleaseWithAReadOnlyRetentionKeepsItsRecordsInAnUpgrade(t *testing.T) {
	t.Parallel()
	n := harness.Configured(t, harness.Klamm, "log.retention.check.interval.ms=100", "log.initial.task.delay.ms=100")
	n.Use(harness.Release(t, "bfd54c24"))
	n.Format()
	n.Restart()
	w := n.World()
	klamm := func(line string) string {
		t.Helper()
		return harness.MustRun(t, append(strings.Fields(line), "-b", n.Address)...)
	}
	writeOld := func(topic string) {
		t.Helper()
		old := &kgo.Record{Topic: topic, Value: []byte("old"), Timestamp: time.Now().AddDate(0, 0, -40)}
		check.NoError(t, w.NewClient().ProduceSync(w.Within(), old).FirstErr())
	}
	check.Equal(t, "a read-only value", storeAtController(w, "", "log.retention.hours=-1"), protocol.None)
	klamm("topic create orders")
	writeOld("orders")
	check.Equal(t, "an invalid value", storeAtController(w, "1", "log.retention.bytes=1TB"), protocol.None)

	const advice = "klamm config set brokers log.retention.ms=-1"
	clustertest.Expect(t, "", []string{"config", "check", n.Config()}, 0, advice)
	n.Stop()
	clustertest.Expect(t, "", []string{"migrate", "check", n.Config()}, 1, advice, "log.retention.bytes of brokers/1")
	n.Use(harness.Binary(t))
	n.Refuses(advice)
	n.Configure("log.retention.ms=-1")
	n.Restart()

	check.Contains(t, klamm("cluster health --wait 1m"),
		"log.retention.ms=VALUE, and then run klamm config unset brokers log.retention.hours", "klamm config set brokers/1 log.retention.bytes=VALUE")
	check.Equal(t, "a new invalid value", storeAtController(w, "", "log.retention.ms=365d"), protocol.ErrInvalidConfig)
	klamm("config set brokers/1 log.roll.ms=1d")
	klamm("config set brokers log.retention.ms=-1")
	klamm("config unset brokers log.retention.hours")
	klamm("config unset brokers/1 log.retention.bytes")
	w.Await("the end of the warnings", func() bool { return !strings.Contains(klamm("cluster health"), "log.retention") })

	// The deletion in another topic shows that retention has run.
	klamm("topic create control -c retention.ms=7d")
	writeOld("control")
	w.Await("retention", func() bool {
		return harness.Ask[*kmsg.ListOffsetsResponse](w, requests.ListOffsets("control", -2, 0)).Topics[0].Partitions[0].Offset == 1
	})
	w.MustHave("orders", []string{"old"})
}
