//go:build integration

package security

import (
	"context"
	"math"
	"regexp"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

const (
	soakRate   = 1 << 20
	soakLength = 25 * time.Second
	recordSize = 4096
)

func report(t *testing.T, who string, bytesPerSecond float64) {
	t.Helper()
	off := bytesPerSecond/soakRate - 1
	if t.Logf("%s: %.0f bytes/s, %+.1f %% of the quota", who, bytesPerSecond, 100*off); math.Abs(off) > 0.1 {
		t.Errorf("%s is off by more than 10 %%", who)
	}
}

// measure runs two clients with one client id, and returns the rate of what they count.
func (w *quotaCluster) measure(run func(ctx context.Context, c *kgo.Client, bytes *atomic.Int64), opts ...kgo.Opt) float64 {
	ctx, cancel := context.WithTimeout(w.T.Context(), soakLength)
	defer cancel()
	var bytes atomic.Int64
	var clients sync.WaitGroup
	defer clients.Wait()
	for range 2 {
		c := w.NewClient(append(opts, kgo.ClientID("limited"))...)
		clients.Go(func() {
			defer c.Close()
			run(ctx, c, &bytes)
		})
	}
	<-ctx.Done()
	return float64(bytes.Load()) / soakLength.Seconds()
}

func TestRatesHold(t *testing.T) {
	harness.Soak(t)
	w := startQuotaCluster(t, 1)
	w.CreateOn("t", []int32{1})
	rate := strconv.Itoa(soakRate)
	w.set("client-id=limited", "producer_byte_rate="+rate, "consumer_byte_rate="+rate)
	report(t, "two franz-go producers", w.measure(func(ctx context.Context, c *kgo.Client, bytes *atomic.Int64) {
		for ctx.Err() == nil {
			c.Produce(ctx, &kgo.Record{Topic: "t", Value: make([]byte, recordSize)}, func(_ *kgo.Record, err error) {
				if err == nil {
					bytes.Add(recordSize)
				}
			})
		}
	}, kgo.ProducerBatchMaxBytes(128<<10)))
	report(t, "two franz-go consumers", w.measure(func(ctx context.Context, c *kgo.Client, bytes *atomic.Int64) {
		for ctx.Err() == nil {
			bytes.Add(int64(c.PollFetches(ctx).NumRecords()) * recordSize)
		}
	}, kgo.ConsumeTopics("t"), kgo.FetchMaxPartitionBytes(256<<10)))
}

func TestRatesHoldForJava(t *testing.T) {
	harness.Soak(t)
	w := startQuotaCluster(t, 1, "offsets.topic.replication.factor=1", "offsets.topic.num.partitions=1")
	w.CreateOn("t", []int32{1})
	rate, records := strconv.Itoa(soakRate), strconv.Itoa(int(soakLength.Seconds())*soakRate/recordSize)
	w.set("user=alice", "producer_byte_rate="+rate, "consumer_byte_rate="+rate)
	common := []string{
		"--bootstrap-server", w.Nodes[0].Address, "--topic", "t", "--num-records", records,
		"--command-config", w.security.CommandConfig("alice", harness.Password("alice")),
	}
	mebibytes := func(out, pattern string) float64 {
		all := regexp.MustCompile(pattern).FindAllStringSubmatch(out, -1)
		if len(all) == 0 {
			t.Fatalf("no rate in:\n%s", out)
		}
		n, _ := strconv.ParseFloat(all[len(all)-1][1], 64)
		return n * (1 << 20)
	}
	out := clustertest.Tool(w.T, "producer-perf-test", append(common, "--record-size", strconv.Itoa(recordSize), "--throughput", "-1")...)
	report(t, "Java producer", mebibytes(out, `\(([\d.]+) MB/sec\)`))
	out = clustertest.Tool(w.T, "consumer-perf-test", append(common, "--timeout", "60000")...)
	report(t, "Java consumer", mebibytes(out, `(?m), ([\d.]+), [\d.]+$`)) // without the time to join the group
}
