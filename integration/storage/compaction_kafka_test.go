//go:build integration

package storage

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

const smallSegment = 8192

func configured(t *testing.T, kind harness.Kind) *harness.Node {
	return harness.Configured(t, kind, quickCleaner, "log.initial.task.delay.ms=0", "transaction.state.log.num.partitions=1",
		"log.cleaner.dedupe.buffer.size=2000000", "log.cleaner.min.cleanable.ratio=0")
}

func connect(n *harness.Node) *harness.World {
	w := n.World(kgo.MetadataMinAge(100*time.Millisecond), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0))
	w.Pause = 10 * time.Millisecond
	return w
}

// writtenByKafka returns a stopped Kafka node and a klamm node with a copy of its directory.
// The topics, not compacted yet, hold values, tombstones and interleaved transactions in all codecs.
func writtenByKafka(t *testing.T, topics ...string) (kafka, klamm *harness.Node) {
	kafka, klamm = configured(t, harness.Kafka), configured(t, harness.Klamm)
	kafka.Format()
	kafka.Restart()
	w := connect(kafka)
	for _, topic := range topics {
		w.CreateOn(topic, []int32{1})
		w.SetTopicConfigs(topic, fmt.Sprint("internal.segment.bytes=", smallSegment))
	}
	var producers []*kgo.Client // the odd ones are transactional
	for i, codec := range []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()} {
		compress, linger := kgo.ProducerBatchCompression(codec), kgo.ProducerLinger(time.Millisecond)
		producers = append(producers, w.NewClient(compress, linger), w.NewClient(compress, linger, kgo.TransactionalID(fmt.Sprint(i))))
		check.NoError(t, producers[2*i+1].BeginTransaction())
	}
	rng := rand.New(rand.NewPCG(1, 1))
	for step := range 250 {
		var records []*kgo.Record
		for range 1 + rng.IntN(6*len(topics)) {
			r := &kgo.Record{Topic: topics[rng.IntN(len(topics))], Key: fmt.Append(nil, rng.IntN(1+rng.IntN(400)))}
			if r.Headers = []kgo.RecordHeader{{Key: "id", Value: fmt.Append(nil, rng.Int())}}; rng.IntN(4) > 0 {
				r.Value = bytes.Repeat(fmt.Append(nil, step), 30)
			}
			records = append(records, r)
		}
		i := rng.IntN(len(producers))
		check.NoError(t, producers[i].ProduceSync(w.Within(), records...).FirstErr())
		if i%2 == 1 && rng.IntN(3) == 0 {
			check.NoError(t, producers[i].EndTransaction(w.Within(), rng.IntN(3) > 0))
			check.NoError(t, producers[i].BeginTransaction())
		}
	}
	for i := 1; i < len(producers); i += 2 {
		check.NoError(t, producers[i].EndTransaction(w.Within(), kgo.TryCommit))
	}
	for _, topic := range topics {
		w.Put(topic, "last=1")
		w.Await("the markers", func() bool { return slices.Contains(w.Pairs(1, topic), "last=1") })
	}
	kafka.Stop()
	check.NoError(t, os.CopyFS(klamm.Data(), os.DirFS(kafka.Data())))
	return kafka, klamm
}

// cleanAgain rolls the segment with fillers, and waits for a pass over all earlier records.
func cleanAgain(w *harness.World, topic string) {
	w.T.Helper()
	filler := "filler=" + strings.Repeat("x", smallSegment*2/3)
	end := w.Put(topic, filler)
	w.Put(topic, filler)
	w.Await("a pass over "+topic, func() bool { return w.Nodes[0].FirstDirtyOffset(topic) >= end })
}

// describe lists all that a consumer sees of the generated records.
func describe(w *harness.World, topic string, readCommitted bool) (lines []string) {
	w.T.Helper()
	w.Await("the records of "+topic, func() bool {
		for _, r := range w.ReplicaRecords(1, topic, readCommitted) {
			if string(r.Key) != "filler" {
				lines = append(lines, fmt.Sprintf("%d %s=%s %s at %d, codec %d", r.Offset, r.Key, r.Value, r.Headers, r.Timestamp.UnixMilli(), r.Attrs.CompressionType()))
			}
		}
		return len(lines) > 0
	})
	return lines
}

func expectSame(t *testing.T, what string, got, want []string) {
	t.Helper()
	for i := range max(len(got), len(want)) {
		if a, b := got[i:min(i+1, len(got))], want[i:min(i+1, len(want))]; !slices.Equal(a, b) {
			t.Fatalf("%s: record %d is %q, want %q", what, i, a, b)
		}
	}
}

func TestCompactionSurvivorsEqualKafkas(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	kafkaNode, klammNode := writtenByKafka(t, "kept", "expired")
	kafkaNode.Restart()
	klammNode.Restart()
	kafka, klamm := connect(kafkaNode), connect(klammNode)
	for topic, retention := range map[string]string{"kept": "3600000", "expired": "0"} {
		written := describe(kafka, topic, true)
		expectSame(t, topic+" before compaction", describe(klamm, topic, true), written)
		for _, w := range []*harness.World{kafka, klamm} {
			w.SetTopicConfigs(topic, "cleanup.policy=compact", "delete.retention.ms="+retention)
			w.Await("the tombstones to be as configured", func() bool {
				cleanAgain(w, topic)
				return slices.ContainsFunc(w.Pairs(1, topic), func(pair string) bool { return !strings.Contains(pair, "=") }) == (topic == "kept")
			})
		}
		want := describe(kafka, topic, false)
		t.Logf("%s: %d of %d committed records survive", topic, len(want), len(written))
		expectSame(t, topic+", read_uncommitted", describe(klamm, topic, false), want)
		expectSame(t, topic+", read_committed", describe(klamm, topic, true), want)
	}
}

// Each broker is killed while it writes one topic's cleaned segment. The other topic is put
// into the state between the two renames of a swap, which is too short to hit.
func TestCompactionEachBrokerFinishesTheOthersCleaning(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	kafka, klamm := writtenByKafka(t, "writing", "swapping")
	var results [][]string
	for n, successor := range map[*harness.Node]harness.Kind{kafka: harness.Klamm, klamm: harness.Kafka} {
		n.Configure("log.cleaner.io.max.bytes.per.second=30000")
		n.Restart()
		w, original := connect(n), t.TempDir()
		w.Put("swapping", "filler="+strings.Repeat("x", smallSegment-100))
		end := w.Put("swapping", "filler=x") - 1
		w.Await("a copy during which no temporary file disappears", func() bool {
			check.NoError(t, os.RemoveAll(original))
			return os.CopyFS(original, os.DirFS(n.Data("swapping-0"))) == nil
		})
		w.SetTopicConfigs("swapping", "cleanup.policy=compact", "internal.segment.bytes=1000000")
		w.Await("a pass", func() bool { return n.FirstDirtyOffset("swapping") == end })
		swapped := describe(w, "swapping", true)
		w.SetTopicConfigs("writing", "cleanup.policy=compact", "internal.segment.bytes=1000000")
		w.Pause = 100 * time.Microsecond // Kafka throttles only every 300 ms, and can write the whole file in between
		w.Await("a cleaned file", func() bool { return len(check.Glob(t, n.Data("writing"+"-0", "*.log.cleaned"))) > 0 })
		n.Kill()

		for _, path := range check.Glob(t, n.Data("swapping-0", strings.Repeat("0", 20)+".*[gx]")) {
			check.NoError(t, os.Rename(path, filepath.Join(original, filepath.Base(path)+".swap")))
		}
		check.NoError(t, os.RemoveAll(n.Data("swapping-0")))
		check.NoError(t, os.Rename(original, n.Data("swapping-0")))
		n.Become(successor)
		n.Configure("log.cleaner.io.max.bytes.per.second=1e9")
		n.Restart()
		w = connect(n)
		expectSame(t, fmt.Sprint("the swap that ", successor, " finished"), describe(w, "swapping", true), swapped)
		w.SetTopicConfigs("writing", fmt.Sprint("internal.segment.bytes=", smallSegment))
		cleanAgain(w, "writing")
		results = append(results, describe(w, "writing", true))
		n.Stop()
		if left := slices.Concat(check.Glob(t, n.Data("*ing-0", "*.swap")), check.Glob(t, n.Data("*ing-0", "*.cleaned"))); len(left) > 0 {
			t.Errorf("%s left %v", successor, left)
		}
	}
	expectSame(t, "the interrupted pass", results[0], results[1])
}
