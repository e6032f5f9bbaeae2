//go:build integration

package mirror

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/mirrortest"
	"github.com/klamm/klamm/integration/internal/tiertest"
	"github.com/klamm/klamm/protocol"
)

// writeKeyed writes one batch with a record for each key.
func writeKeyed(w *harness.World, topic, keys string, codec kgo.CompressionCodec) {
	w.T.Helper()
	client := w.NewClient(kgo.DisableIdempotentWrite(), kgo.ProducerBatchCompression(codec), kgo.ManualFlushing())
	defer client.Close()
	written := kgo.AbortingFirstErrPromise(client)
	for _, key := range keys {
		client.Produce(w.Within(), &kgo.Record{Topic: topic, Key: []byte{byte(key)}, Value: []byte(strings.Repeat("value-", 30))}, written.Promise())
	}
	check.NoError(w.T, client.Flush(w.Within()))
	check.NoError(w.T, written.Err())
}

// Old formats have relative, absolute or no offsets and timestamps inside a compressed message.
func TestEveryMessageFormatIsCopied(t *testing.T) {
	harness.Soak(t)
	s := mirrortest.StartSource(t, mirrortest.SourceConfig{Kind: mirrortest.Kafka21, Settings: []string{"log.cleaner.backoff.ms=100"}})
	m, source := mirrortest.Start(s, 1, "log.retention.check.interval.ms=50", "log.initial.task.delay.ms=0", "log.cleaner.backoff.ms=3600000"), s.World
	var topics []string
	for _, format := range []string{"0.9.0", "0.10.2", "2.1"} {
		for kind, config := range map[string]string{"plain": "cleanup.policy=delete", "stamped": "message.timestamp.type=LogAppendTime", "compacted": "cleanup.policy=compact"} {
			topic := kind + "-" + format
			topics = append(topics, topic)
			clustertest.CreateOnAll(source, topic, 1, "message.format.version="+format, config, "segment.bytes=1500", "min.cleanable.dirty.ratio=0")
		}
	}
	write := func(round int) {
		for _, topic := range topics {
			for i, codec := range []string{"gzip", "snappy", "lz4", "none"} {
				// Compaction keeps only the middle of each batch.
				writeKeyed(source, topic, fmt.Sprintf("-%c-", 'a'+4*round+i), clustertest.Codecs[codec])
			}
		}
	}
	// franz-go cannot read the LZ4 framing of magic 0 (KAFKA-3160).
	read := func(w *harness.World, topic string) []string {
		lines := readWithKcat(w, topic, mirrortest.ReadUncommitted, 0)
		for i := range lines {
			// kcat prints a missing timestamp as 0 in magic 0, and as -1 in magic 2.
			lines[i] = strings.Replace(lines[i], " -1 ", " 0 ", 1)
		}
		return lines
	}
	write(0)
	write(1)
	for _, topic := range topics {
		source.Await("compaction of "+topic, func() bool {
			return !strings.HasPrefix(topic, "compacted") || len(read(source, topic)) < 24
		})
	}
	m.Create(".*", ".*")
	m.AwaitCopy(topics...)
	m.Target.Nodes[0].Kill()
	write(2)
	m.Target.Nodes[0].Restart()
	m.AwaitCopy(topics...)
	m.Run(0, verify)
	m.Promote()

	// Records without a timestamp must not count as ancient.
	clustertest.CreateOnAll(m.Target, "witness", 1, "retention.ms=1")
	for end := range int64(2) {
		mirrortest.Write(m.Target, "witness", 0, "expires")
		m.Target.Await("a pass of retention", func() bool { return mirrortest.LogStart(m.Target, "witness", 0) > end })
	}
	for _, topic := range topics {
		// The source may have compacted more since the copy.
		want, got := read(source, topic), read(m.Target, topic)
		if strings.HasPrefix(topic, "compacted") {
			got = slices.DeleteFunc(got, func(line string) bool { return strings.Contains(line, " - ") && !slices.Contains(want, line) })
		}
		mirrortest.MustMatch(t, topic, got, want)
		mirrortest.Write(m.Target, topic, 0, "new=record")
	}
}

func TestUnusualTopicsOfKafkaAreCopied(t *testing.T) {
	harness.Soak(t)
	tiering := strings.Fields(check.Output(t, "", harness.KafkaTools(t), "tiering", t.TempDir()))
	s := mirrortest.StartSource(t, mirrortest.SourceConfig{Kind: harness.Kafka, Settings: append(tiering,
		"remote.log.manager.task.interval.ms=200", "log.retention.check.interval.ms=200", "log.initial.task.delay.ms=0", "log.cleaner.backoff.ms=100")})

	t.Run("tiered", func(t *testing.T) {
		m := mirrortest.Start(s.For(t), 1)
		source := m.Source.World
		clustertest.CreateOnAll(source, "tiered", 3, tiertest.Eager...)
		transact(source, "tiered", "first")
		for partition := range int32(3) {
			mirrortest.Write(source, "tiered", partition, "a", "b")
		}
		check.Equal(t, "remote offsets", tiertest.AwaitRemote(t, source.Client, "tiered"), 10)
		m.Create("tiered", "none")
		m.MustBeEqual("tiered")
		m.Target.Nodes[0].Kill()
		m.Target.Nodes[0].Restart()
		m.Run(0, verify)
		m.Promote()
	})

	// Kafka's cleaner removes aborted records and then markers, and leaves empty batches.
	t.Run("compacted transactions", func(t *testing.T) {
		m := mirrortest.Start(s.For(t), 1)
		source := m.Source.World
		clustertest.CreateOnAll(source, "store", 1, harness.EagerCompaction...)
		producer := source.NewClient(kgo.TransactionalID("store"))
		for i, key := range "abab" {
			check.NoError(t, producer.BeginTransaction())
			check.NoError(t, producer.ProduceSync(source.Within(), &kgo.Record{Topic: "store", Key: []byte{byte(key)}, Value: fmt.Append(nil, i)}).FirstErr())
			check.NoError(t, producer.EndTransaction(source.Within(), i != 3))
		}
		source.Await("the removal of the first marker", func() bool {
			mirrortest.Write(source, "store", 0, "filler=x")
			return mirrortest.Read(source, "store", mirrortest.ReadUncommitted)[0].Offset == 2
		})
		m.Create("store", "none")
		m.AwaitCopy("store")
		m.Run(0, verify)
		m.Promote()
		check.Contains(t, mirrortest.Values(m.Target, "store"), "2:b=1 4:a=2 ")
		check.Equal(t, "the aborted record is visible", strings.Contains(mirrortest.Values(m.Target, "store"), "b=3"), false)
	})

	t.Run("configs", func(t *testing.T) {
		m := mirrortest.Start(s.For(t), 1)
		configs := []string{
			"cleanup.policy=", "cleanup.policy=delete,compact", "compression.type=uncompressed", "compression.type=zstd", "retention.ms=-1",
			"retention.bytes=-5", "max.message.bytes=2147483647", "min.compaction.lag.ms=9223372036854775807", "min.cleanable.dirty.ratio=1.0E-4",
			"message.timestamp.before.max.ms=60000",
		}
		for i, config := range configs {
			clustertest.CreateOnAll(m.Source.World, fmt.Sprint("config-", i), 1, config)
			mirrortest.Write(m.Source.World, fmt.Sprint("config-", i), 0, "key=value")
		}
		m.Create("config-.*", "none")
		for i, config := range configs {
			topic := fmt.Sprint("config-", i)
			key, _, _ := strings.Cut(config, "=")
			m.MustBeEqual(topic)
			check.Equal(t, key, configOf(m.Target, topic, key), configOf(m.Source.World, topic, key))
		}
	})

	// The batch exceeds every fetch size, and the topic's present limit.
	t.Run("large batch", func(t *testing.T) {
		m := mirrortest.Start(s.For(t), 3)
		source := m.Source.World
		clustertest.CreateOnAll(source, "large", 1, "max.message.bytes=30000000")
		clustertest.Write(source, "large", []clustertest.Record{{Value: strings.Repeat("x", 20<<20)}},
			kgo.ProducerBatchMaxBytes(30_000_000), kgo.ProducerBatchCompression(kgo.NoCompression()))
		source.SetTopicConfigs("large", "max.message.bytes=1000")
		mirrortest.Write(source, "large", 0, "small")
		m.Create("large", "none")
		m.AwaitCopy("large")
		m.Run(0, verify)
		m.Target.SameLogs("large")
	})

	t.Run("quota", func(t *testing.T) {
		m := mirrortest.Start(s.For(t), 1)
		source := m.Source.World
		clustertest.CreateOnAll(source, "limited", 2)
		for range 3 {
			clustertest.Write(source, "limited", clustertest.Sample(10_000), kgo.ProducerBatchCompression(kgo.NoCompression()))
		}
		mirrortest.Write(source, "limited", 1, "small")
		quota := &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{harness.Quota("client-id", "consumer_byte_rate=100000")}}
		check.Equal(t, "AlterClientQuotas", protocol.Error(harness.Ask[*kmsg.AlterClientQuotasResponse](source, quota).Entries[0].ErrorCode), protocol.None)
		m.Create("limited", "none")
		m.AwaitCopy("limited")
		m.Promote()
	})
}
