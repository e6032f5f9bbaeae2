//go:build integration

package replication

import (
	"context"
	"flag"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
)

var many = flag.Int("partitions", 200, "partitions of the nodes that TestStopsOfManyPartitions stops")

// Each of three nodes with many partitions is stopped while records are written and topics are
// created, so that the metadata log is never idle. The shutdown must end once the leaderships have
// moved, and be marked as clean (B203 of package regressions). Afterwards all brokers report the
// same leaders and epochs (B207).
func TestStopsOfManyPartitions(t *testing.T) {
	t.Parallel()
	w := startWithMinISR(t)
	w.Create("many", int32(*many))
	w.AwaitISR("many", 1, 2, 3)
	ctx, end := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer end()
	options := []kgo.Opt{kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.ProducerLinger(0), kgo.MetadataMinAge(100 * time.Millisecond)}
	producer := w.NewClient(options...)
	for i := range 2 * *many {
		producer.Produce(context.Background(), &kgo.Record{Topic: "many", Value: fmt.Append(nil, i)}, nil)
	}
	check.NoError(t, producer.Flush(w.Within()))
	load := clustertest.StartLoad(w, "many", clustertest.LoadConfig{Sync: true, Options: options})
	running.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			w.Create(fmt.Sprint("created-", i), 1)
			select {
			case <-ctx.Done():
			case <-time.After(100 * time.Millisecond): // the rate in the bug report
			}
		}
	})
	for _, id := range []int32{1, 2, 3} {
		w.AwaitCanStop(id)
		n := w.Node(id)
		began := time.Now()
		n.Stop()
		t.Logf("node %d stopped within %v", id, time.Since(began).Round(time.Millisecond))
		if _, err := os.Stat(n.Data(".kafka_cleanshutdown")); err != nil {
			t.Errorf("node %d left no mark of a clean stop: %v", id, err)
		}
		if log := n.Log(); !strings.Contains(log, "controlled shutdown done") || strings.Contains(log, "controlled shutdown abandoned") {
			t.Errorf("node %d was not let go by the controller", id)
		}
		w.AwaitISR("many", w.Others(id)...)
		began = time.Now()
		n.Restart()
		t.Logf("node %d serves again within %v", id, time.Since(began).Round(time.Millisecond))
		w.AwaitISR("many", 1, 2, 3)
	}
	load.Stop()
	end()
	running.Wait()
	w.Await("all brokers to name the same leaders", func() bool {
		all := make(map[string]bool)
		for _, id := range []int32{1, 2, 3} {
			all[fmt.Sprintf("%+v", describeAt(w, id, harness.MetadataRequest("many")).Partitions)] = true
		}
		return len(all) == 1
	})
}
