//go:build integration

package mirror

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/mirrortest"
)

const unlimited = "9223372036854775807"

func TestCopyHasAtLeastTheReplicasOfItsSource(t *testing.T) {
	t.Parallel()
	s := mirrortest.StartSource(t, mirrortest.SourceConfig{Brokers: 3})
	m := mirrortest.Start(s, 3, "default.replication.factor=2")
	createWithRecords(s.World, "orders", 3, "min.insync.replicas=2")
	s.CreateOn("scratch", []int32{1})
	mirrorAll(m, "orders", "scratch")
	check.Equal(t, "the replicas of orders", len(m.Target.Partitions("orders")[0].Replicas), 3)
	check.Equal(t, "the replicas of scratch", len(m.Target.Partitions("scratch")[0].Replicas), 2)
	check.Equal(t, "the minimum ISR of orders", configOf(m.Target, "orders", "min.insync.replicas"), "2")

	m.Target.SetTopicConfigs("orders", "min.insync.replicas=1")
	m.AwaitOutput(compare, "orders", "min.insync.replicas")
}

func TestCopyGetsTheSegmentAgeThatItsSourceSets(t *testing.T) {
	t.Parallel()
	m := mirrortest.Start(mirrortest.StartSource(t, mirrortest.SourceConfig{}), 1, "log.roll.ms=7200000")
	clustertest.CreateOnAll(m.Source.World, "orders", 1, "segment.ms=600000")
	clustertest.CreateOnAll(m.Source.World, "plain", 1)
	mirrorAll(m, "orders", "plain")
	check.Equal(t, "segment.ms of orders", configOf(m.Target, "orders", "segment.ms"), "600000")
	check.Equal(t, "segment.ms of plain", configOf(m.Target, "plain", "segment.ms"), "7200000")
}

func TestConfigsOfOtherProductsAreTranslated(t *testing.T) {
	t.Parallel()
	const after, before = "message.timestamp.after.max.ms", "message.timestamp.before.max.ms"
	for _, c := range []struct {
		name      string
		described []string
		want      map[string]string
	}{
		{"Redpanda", []string{"delete.retention.ms=-1"}, map[string]string{"delete.retention.ms": unlimited}},
		{"no timestamp bounds", []string{after, before}, map[string]string{after: unlimited, before: unlimited}},
		{
			"Kafka 3.5",
			[]string{after, before, "message.timestamp.difference.max.ms=86400000"},
			map[string]string{after: "86400000", before: "86400000"},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			m := mirrortest.Start(mirrortest.StartSource(t, mirrortest.SourceConfig{Proxied: true}), 1)
			m.Source.Proxy.RewriteTopicConfigs(c.described...)
			_, target := mirrorThree(m, "orders")
			m.Promote()
			for key, want := range c.want {
				check.Equal(t, key, configOf(target, "orders", key), want)
			}
			if c.want[after] != "" {
				ahead := &kgo.Record{Topic: "orders", Timestamp: time.Now().Add(2 * time.Hour)}
				check.NoError(t, target.Client.ProduceSync(target.Within(), ahead).FirstErr())
			}
		})
	}
}

func TestOperatorOverridesACopiedConfig(t *testing.T) {
	t.Parallel()
	m, source, target := start(t)
	createWithRecords(source, "orders", 3, "retention.ms=3600000")
	m.Run(0, "mirror create old --topics .* --groups .* --topic-config retention.ms=-1 $S --yes")
	m.AwaitCopy("orders")
	awaitNewTopic(m, "later", 1)
	for _, topic := range []string{"orders", "later"} {
		check.Equal(t, "the retention of "+topic, configOf(target, topic, "retention.ms"), "-1")
	}
	m.Run(0, "mirror alter old --topic-config retention.ms= $S --yes")
	awaitConfig(m, "orders", "retention.ms", "3600000")
	m.Run(0, "mirror alter old --topic-config retention.ms=86400000 $S --yes")
	awaitConfig(m, "orders", "retention.ms", "86400000")
	m.Promote()
	check.Equal(t, "the retention after the promotion", configOf(target, "orders", "retention.ms"), "86400000")
}

// startWithFatalRetention mirrors 777 records, and then a retention under which all have expired. The source keeps them.
func startWithFatalRetention(t *testing.T) *mirrortest.Mirror {
	t.Helper()
	noRetention := []string{"log.retention.check.interval.ms=3600000", "log.initial.task.delay.ms=3600000"}
	s := mirrortest.StartSource(t, mirrortest.SourceConfig{Settings: noRetention})
	m := mirrortest.Start(s, 1, "log.retention.check.interval.ms=50", "log.initial.task.delay.ms=0")
	createWithRecords(s.World, "orders", 777)
	mirrorAll(m, "orders")
	s.SetTopicConfigs("orders", "retention.ms=1")
	awaitConfig(m, "orders", "retention.ms", "1")
	return m
}

func TestFailoverSaysWhatRetentionMayDelete(t *testing.T) {
	t.Parallel()
	m := startWithFatalRetention(t)
	m.Source.Nodes[0].Kill()
	m.Run(0, failover, "retention", "777")
}

func TestCopiedConfigIsCorrectedDuringAPause(t *testing.T) {
	t.Parallel()
	const correct = "config set topics/orders retention.ms=-1"
	m := startWithFatalRetention(t)
	target := m.Target
	m.Run(1, correct)
	m.Pause("orders")
	m.Run(0, correct)
	mustNotMention(t, m.Run(0, failover), "retention")

	clustertest.CreateOnAll(target, "witness", 1, "retention.ms=1")
	for end := range int64(2) {
		mirrortest.Write(target, "witness", 0, "expires")
		target.Await("a pass of retention", func() bool { return mirrortest.LogStart(target, "witness", 0) > end })
	}
	clustertest.MustRead(target, "orders", clustertest.Sample(777))
}
