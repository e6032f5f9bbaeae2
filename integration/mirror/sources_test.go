//go:build integration

package mirror

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/mirrortest"
	"github.com/klamm/klamm/integration/internal/txntest"
)

// The subtests of a source share it, and each has a topic and a target of its own.
func TestSources(t *testing.T) {
	harness.Soak(t)
	for _, c := range []struct {
		name string
		mirrortest.SourceConfig
		// legacy is set for the message format 1, which has no transactions, headers or zstd.
		legacy bool
	}{
		{name: "klamm", SourceConfig: mirrortest.SourceConfig{Brokers: 3}},
		{name: "klamm with the APIs of 2.1", SourceConfig: mirrortest.SourceConfig{Proxied: true}},
		{name: "Kafka 4.4 secured", SourceConfig: mirrortest.SourceConfig{Kind: harness.Kafka, Secured: true}},
		{name: "Kafka 3.9 on ZooKeeper", SourceConfig: mirrortest.SourceConfig{Kind: harness.Kafka39}},
		{name: "Kafka 3.9 as 2.1 with format 0.10.2", legacy: true, SourceConfig: mirrortest.SourceConfig{
			Kind: harness.Kafka39, Proxied: true, Settings: []string{"inter.broker.protocol.version=2.1", "log.message.format.version=0.10.2"},
		}},
		{name: "Kafka 2.1", SourceConfig: mirrortest.SourceConfig{Kind: mirrortest.Kafka21}},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.Settings = append(c.Settings, "log.cleaner.backoff.ms=100", "log.cleaner.dedupe.buffer.size=8000000", "auto.create.topics.enable=false")
			s := mirrortest.StartSource(t, c.SourceConfig)
			t.Run("kills", func(t *testing.T) { readsTheSameAfterKills(s.For(t), c.legacy) })
			for _, failure := range topicFailures {
				t.Run(failure.topic, func(t *testing.T) { failure.run(mirrortest.Start(s.For(t), 1), failure.topic) })
			}
		})
	}
}

// readsTheSameAfterKills has a target in the production profile, whose brokers are not super users.
func readsTheSameAfterKills(s *mirrortest.Source, legacy bool) {
	t, source, m := s.T, s.World, mirrortest.New(s)
	m.Target = mirrortest.NewWorld(t, harness.StartProduction(t, 3, m.Settings(3, "min.insync.replicas=2")...))
	target := m.Target
	clustertest.CreateOnAll(source, "events", 3, "max.message.bytes=765432")
	load := startLoad(source, "events", legacy)
	load.awaitMore()
	m.Create("events", "billing")
	for _, n := range target.Nodes {
		m.AwaitCopy("events")
		target.AwaitISR("events", 1, 2, 3)
		n.Kill()
		load.awaitMore()
		m.AwaitCopy("events")
		n.Restart()
	}
	for _, n := range source.Nodes {
		n.Kill()
		s.Revive(n)
		load.awaitMore()
		m.AwaitCopy("events")
	}
	clustertest.Kill(target.All()...)
	load.awaitMore()
	target.Restart()
	load.stop()
	source.Commit("billing", "events", 7)

	m.MustBeEqual("events")
	var counts []int
	for _, isolation := range mirrortest.Isolations {
		count := len(slices.DeleteFunc(mirrortest.Read(source, "events", isolation), func(r *kgo.Record) bool { return r.Attrs.IsControl() }))
		for name, read := range map[string]reader{"Java": readWithJava, "kcat": readWithKcat} {
			got := read(target, "events", isolation, count)
			check.Equal(t, "the records that "+name+" reads", len(got), count)
			mirrortest.MustMatch(t, name+" with "+string(isolation), got, read(source, "events", isolation, count))
		}
		counts = append(counts, count)
	}
	t.Logf("%d records, of which %d are committed", counts[0], counts[1])
	check.Equal(t, "there are aborted records", counts[0] > counts[1], !legacy)
	check.Equal(t, "max.message.bytes", configOf(target, "events", "max.message.bytes"), "765432")
	m.AwaitOffset("billing", "events", 7)
	m.Run(0, verify)
	m.Promote()
	m.MustBeEqual("events")
	mirrortest.Write(target, "events", 0, "promoted")
	m.Run(0, "mirror delete old --yes")
}

// A reader returns a sorted line for each of a topic's count records.
type reader func(w *harness.World, topic string, isolation mirrortest.Isolation, count int) []string

func readWithJava(w *harness.World, topic string, isolation mirrortest.Isolation, count int) []string {
	w.T.Helper()
	words := []string{
		harness.KafkaTools(w.T), "console-consumer", "--bootstrap-server", clustertest.Servers(w), "--topic", topic, "--from-beginning",
		"--isolation-level", string(isolation), "--max-messages", strconv.Itoa(count), "--timeout-ms", "60000",
	}
	for _, field := range []string{"timestamp", "partition", "offset", "headers", "key"} {
		words = append(words, "--formatter-property", "print."+field+"=true")
	}
	return recordLines(check.Output(w.T, "", words...))
}

func readWithKcat(w *harness.World, topic string, isolation mirrortest.Isolation, _ int) []string {
	w.T.Helper()
	return recordLines(check.Output(w.T, "", harness.Need(w.T, "kcat", "apt-get install kcat"), "-C", "-q", "-e", "-b", clustertest.Servers(w), "-t", topic,
		"-X", "isolation.level="+string(isolation), "-X", "check.crcs=true", "-f", `%p %o %T %k %h %s\n`))
}

// recordLines leaves out what a client logs.
func recordLines(output string) []string {
	return slices.DeleteFunc(slices.Sorted(strings.Lines(output)), func(line string) bool { return !strings.Contains(line, "value-") })
}

// load has a producer for each codec, and a transactional one that aborts every third transaction.
type load struct {
	w       *harness.World
	batches []*atomic.Int64 // that each producer has written
	// stop returns when no transaction is open.
	stop func()
}

func startLoad(w *harness.World, topic string, legacy bool) *load {
	ctx, cancel := context.WithCancel(w.T.Context())
	var running sync.WaitGroup
	w.T.Cleanup(running.Wait)
	l := &load{w: w, stop: func() { cancel(); running.Wait(); txntest.Committed(w, topic) }}
	produce := func(transactional bool, opts ...kgo.Opt) {
		batches := new(atomic.Int64)
		l.batches = append(l.batches, batches)
		opts = append(opts, kgo.SeedBrokers(w.Bootstrap()...), kgo.MetadataMinAge(100*time.Millisecond), kgo.DefaultProduceTopic(topic))
		running.Go(func() {
			// A kill can leave a producer unusable. Its successor aborts its transaction.
			for ctx.Err() == nil {
				client, err := kgo.NewClient(opts...)
				if err != nil {
					w.T.Error(err)
					return
				}
				release := context.AfterFunc(w.T.Context(), client.Close)
				for ; err == nil && ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
					if err = writeBatch(w.T.Context(), client, batches.Load(), transactional, !legacy); err == nil {
						batches.Add(1)
					}
				}
				if release() {
					client.Close()
				}
			}
		})
	}
	for name, codec := range clustertest.Codecs {
		if !legacy {
			produce(false, kgo.ProducerBatchCompression(codec))
		} else if name != "zstd" {
			produce(false, kgo.ProducerBatchCompression(codec), kgo.DisableIdempotentWrite())
		}
	}
	if !legacy {
		produce(true, kgo.TransactionalID("load"), kgo.TransactionTimeout(20*time.Second))
	}
	return l
}

func writeBatch(ctx context.Context, client *kgo.Client, number int64, transactional, headers bool) error {
	var records []*kgo.Record
	for i := range 12 {
		// A client sends a batch uncompressed unless compression shrinks it.
		r := &kgo.Record{Key: fmt.Append(nil, "key-", i), Value: fmt.Appendf(nil, "value-%d-%0100d", number, i)}
		if headers {
			r.Headers = []kgo.RecordHeader{{Key: "h", Value: r.Key}}
		}
		records = append(records, r)
	}
	if !transactional {
		return client.ProduceSync(ctx, records...).FirstErr()
	}
	if err := client.BeginTransaction(); err != nil {
		return err
	}
	if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return err
	}
	return client.EndTransaction(ctx, number%3 != 0)
}

// awaitMore waits until every producer has written three more batches.
func (l *load) awaitMore() {
	l.w.T.Helper()
	for _, batches := range l.batches {
		want := batches.Load() + 3
		l.w.Await("more records on the source", func() bool { return batches.Load() >= want })
	}
}
