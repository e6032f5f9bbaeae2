//go:build integration

package storage

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/protocol/batch"
)

var (
	gib     = flag.Float64("gib", 0, "size of the log that TestCleanerBenchmark cleans; 0 skips it")
	keys    = flag.Int("keys", 5_000_000, "distinct keys in that log")
	brokers = flag.String("brokers", "klamm,kafka", "whose cleaners to measure")
	rounds  = flag.Int("rounds", 3, "logs that each broker cleans; the first ones warm up a JVM")
)

// TestCleanerBenchmark cleans logs of uncompressed 128-byte records in batches of 16 KiB,
// while a producer writes to another topic. It reports and asserts no timing.
func TestCleanerBenchmark(t *testing.T) {
	if *gib == 0 {
		t.Skip("needs -gib")
	}
	t.Setenv("KAFKA_HEAP", "1G")
	t.Setenv("KAFKA_JVM", "-XX:+UseG1GC -XX:MaxGCPauseMillis=20") // as Kafka's start script, with the optimizing compiler
	for kind := range strings.SplitSeq(*brokers, ",") {
		n := harness.Configured(t, harness.Kind(kind), "log.cleaner.backoff.ms=100", "log.cleaner.min.cleanable.ratio=0", "log.segment.delete.delay.ms=0")
		n.Format()
		n.Restart()
		w := connect(n)
		w.Patience = time.Hour
		w.CreateOn("probe", []int32{1})
		for round := range *rounds {
			topic := fmt.Sprint("log", round)
			end := fill(w, topic)
			syscall.Sync()
			began := time.Now()
			idle := probe(w, func() bool { return time.Since(began) > 5*time.Second })
			w.SetTopicConfigs(topic, "cleanup.policy=compact")
			busy := probe(w, func() bool { return n.FirstDirtyOffset(topic) >= end })
			t.Logf("%s, round %d: %d records in %.1f s and %.1f s of CPU; produce p99 %v, without cleaning %v; RSS %d MiB before, %d at most, %d after",
				kind, round, end, busy.seconds, busy.cpuSeconds-idle.cpuSeconds*busy.seconds/idle.seconds,
				busy.p99, idle.p99, idle.peakRSS>>20, busy.peakRSS>>20, n.Usage().RSS>>20)
			harness.Ask[*kmsg.DeleteTopicsResponse](w, &kmsg.DeleteTopicsRequest{TimeoutMillis: 30_000, Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: &topic}}})
		}
		n.Stop()
	}
}

// fill writes a log in which each key occurs at least once, rolls it, and returns its end.
func fill(w *harness.World, topic string) int64 {
	const recordBytes, perBatch = 128, 128
	w.CreateOn(topic, []int32{1})
	end := w.Put(topic, "first=1")
	topicID := harness.Ask[*kmsg.MetadataResponse](w, harness.MetadataRequest(topic)).Topics[0].TopicID
	rng, builder, value := rand.New(rand.NewPCG(1, 1)), batch.NewBuilder(batch.Options{}), make([]byte, 102)
	var key []byte
	for float64(end*recordBytes) < *gib*(1<<30) {
		builder.Reset(batch.Options{})
		now := time.Now().UnixMilli()
		for range perBatch {
			id := end
			if end++; id >= int64(*keys) {
				id = rng.Int64N(int64(*keys))
			}
			key = strconv.AppendInt(key[:0], 1e15+id, 10)
			builder.Append(batch.Record{Timestamp: now, Key: key, Value: value})
		}
		b, err := builder.Build()
		check.NoError(w.T, err)
		req := &kmsg.ProduceRequest{Topics: []kmsg.ProduceRequestTopic{{Topic: topic, TopicID: topicID, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: b}}}}}
		resp, err := req.RequestWith(w.T.Context(), w.Client.Broker(1))
		check.NoError(w.T, err)
		check.NoError(w.T, kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))
	}
	w.SetTopicConfigs(topic, "segment.ms=1")
	segments := len(check.Glob(w.T, w.Nodes[0].Data(topic+"-0", "*.log")))
	w.Await("a roll", func() bool {
		w.Put(topic, "roll=1")
		return len(check.Glob(w.T, w.Nodes[0].Data(topic+"-0", "*.log"))) > segments
	})
	return end
}

type sample struct {
	seconds, cpuSeconds float64
	p99                 time.Duration
	peakRSS             int64
}

// probe produces 1 KiB about every 2 ms until done, and measures the node meanwhile.
func probe(w *harness.World, done func() bool) (s sample) {
	n, pair := w.Nodes[0], "k="+strings.Repeat("x", 1024)
	began, before := time.Now(), n.Usage()
	var latencies []time.Duration
	for tick := time.Tick(2 * time.Millisecond); len(latencies) == 0 || !done(); {
		for range 25 {
			<-tick
			sent := time.Now()
			w.Put("probe", pair)
			latencies = append(latencies, time.Since(sent))
		}
		s.peakRSS = max(s.peakRSS, n.Usage().RSS)
	}
	slices.Sort(latencies)
	s.seconds, s.cpuSeconds = time.Since(began).Seconds(), (n.Usage().CPU - before.CPU).Seconds()
	s.p99 = latencies[len(latencies)*99/100].Round(time.Microsecond)
	return s
}
