//go:build integration

package overload

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/cgroup"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/crowd"
)

func TestLoginStormFencesNoBroker(t *testing.T) {
	for name, storm := range map[string]struct {
		limits  []cgroup.Limit
		clients int
		timeout time.Duration
	}{
		"patient clients of one broker":    {[]cgroup.Limit{cgroup.Cores(0.25)}, 3000, 30 * time.Second},
		"impatient clients of all brokers": {slices.Repeat([]cgroup.Limit{cgroup.Cores(0.16)}, 3), 2000, time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Soak(t)
			security := harness.NewSecurity(t, "SASL_SSL", "SCRAM-SHA-256")
			logins := crowd.Logins{TLS: withRSA(t, security), SASL: security.Login("alice", harness.Password("alice")), Clients: storm.clients, Timeout: storm.timeout}
			w := start(t, security, storm.limits...)
			for _, n := range w.Nodes[:len(storm.limits)] {
				logins.Addresses = append(logins.Addresses, n.Address)
			}
			mustWithstand(w, func() {
				ctx, cancel := context.WithTimeout(t.Context(), overloadTime)
				defer cancel()
				count, last := logins.Run(ctx)
				t.Logf("%d of %d clients have logged in within %v", count, storm.clients, last)
				if count == 0 {
					t.Error("no client has logged in")
				}
			})
		})
	}
}

// The Java clients connect from the same host as the nodes, so the nodes have no queue of their own.
func TestStormOfJavaClientsFencesNoBroker(t *testing.T) {
	harness.Soak(t)
	security := harness.NewSecurity(t, "SASL_SSL", "SCRAM-SHA-256")
	withRSA(t, security)
	w := start(t, security, cgroup.Cores(0.16))
	config := security.CommandConfig("alice", harness.Password("alice"), "bootstrap.servers="+w.Nodes[0].Address)
	mustWithstand(w, func() {
		out := check.Output(t, "", "env", "KAFKA_HEAP=2G", "KAFKA_LOG_LEVEL=ERROR", harness.KafkaTools(t), "java", "testdata/Storm.java", config, "1000")
		t.Log(out)
		check.Contains(t, out, "1000 clients have their metadata")
	})
}

func TestFloodOfProducersStarvesNoReplica(t *testing.T) {
	w := start(t, nil, cgroup.Cores(0.16))
	flood := crowd.Producers{Address: w.Nodes[0].Address, Topic: "flood", Connections: 1000, InFlight: 5, BatchBytes: 1 << 10, Timeout: 30 * time.Second}
	for partition := range int32(24) {
		flood.Partitions = append(flood.Partitions, partition)
	}
	w.CreateOn(flood.Topic, slices.Repeat([][]int32{{1, 2, 3}}, len(flood.Partitions))...)
	w.AwaitISR(flood.Topic, 1, 2, 3)
	var responses atomic.Int64
	mustWithstand(w, func() {
		lasting(t, func(ctx context.Context) { flood.Run(ctx, &responses) }, func() {
			t.Logf("broker 1 has accepted %.0f batches a second", float64(responses.Load())/overloadTime.Seconds())
			health, _ := check.TryOutput(t, "", harness.Binary(t), "cluster", "health", "-b", w.Nodes[1].Address) // A problem may fail it.
			if !strings.Contains(health, "broker 1 has lacked CPU time") {
				t.Errorf("health does not name the overloaded broker:\n%s", health)
			}
		})
	})
}

func TestOneWriteToManyWaitingConsumersFencesNoBroker(t *testing.T) {
	security := harness.NewSecurity(t, "SSL", "")
	w := start(t, security, cgroup.Cores(0.16))
	waiting := crowd.SlowConsumers{Address: w.Nodes[0].Address, Topic: "news", Partitions: 1, TLS: security.TLS("alice"), Consumers: 500, MaxWait: 5 * time.Minute}
	w.CreateOn(waiting.Topic, []int32{1})
	producer := w.NewClient(kgo.ProducerBatchCompression(kgo.NoCompression()))
	mustWithstand(w, func() {
		var connected, served atomic.Int64
		waiting.OnRecords = func() { served.Add(1) }
		during(t, func(ctx context.Context) { waiting.Run(ctx, time.Second, &connected) }, func() {
			w.Await("all consumers to connect", func() bool { return connected.Load() == int64(waiting.Consumers) })
			check.NoError(t, producer.ProduceSync(w.Within(), &kgo.Record{Topic: waiting.Topic, Value: make([]byte, 900_000)}).FirstErr())
			w.Await("all consumers to receive the record", func() bool { return served.Load() == int64(waiting.Consumers) })
		})
	})
}

func TestSlowConsumersGetNoNodeKilled(t *testing.T) {
	const connectionLimit, maxHeapMiB = 3072, 300 // of a node with 512 MiB
	for _, consumers := range []int{1000, connectionLimit} {
		t.Run(fmt.Sprint(consumers), func(t *testing.T) {
			security := harness.NewSecurity(t, "SSL", "")
			w := start(t, security, cgroup.Memory(512<<20))
			slow := crowd.SlowConsumers{Address: w.Nodes[0].Address, Topic: "backlog", Partitions: 200, TLS: security.TLS("alice"), Consumers: consumers}
			w.CreateOn(slow.Topic, slices.Repeat([][]int32{{1}}, slow.Partitions)...)
			producer := w.NewClient(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
			for p := range int32(slow.Partitions) {
				check.NoError(t, producer.ProduceSync(w.Within(), &kgo.Record{Topic: slow.Topic, Partition: p, Value: make([]byte, 70_000)}).FirstErr())
			}
			var reading atomic.Int64
			mustWithstand(w, func() {
				lasting(t, func(ctx context.Context) { slow.Run(ctx, overloadTime/2, &reading) }, func() {
					series, _ := w.Nodes[0].Metrics() // mustWithstand reports a node that has stopped.
					heapMiB := series["go_memstats_heap_inuse_bytes"] / (1 << 20)
					t.Logf("%d consumers read, and the heap has %.0f MiB", reading.Load(), heapMiB)
					if heapMiB > maxHeapMiB {
						t.Errorf("the heap exceeds %d MiB", maxHeapMiB)
					}
				})
			})
		})
	}
}
