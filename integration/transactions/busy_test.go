//go:build integration

package transactions

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
)

// Transactions begin and complete between the requests of one listing. The topic has more
// partitions than one request takes.
func TestBusyProducersAreNeverListedAsHanging(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	const producers, partitions = 4, 1100
	w := startNode(t)
	assignment := make([][]int32, partitions)
	for i := range assignment {
		assignment[i] = []int32{1}
	}
	w.CreateOn("busy", assignment...)
	w.AwaitISR("busy", 1)
	var (
		stopped atomic.Bool
		running sync.WaitGroup
	)
	defer running.Wait()
	defer stopped.Store(true)
	for i := range int32(producers) {
		producer, ctx := w.NewClient(kgo.TransactionalID(fmt.Sprint("app-", i)), kgo.RecordPartitioner(kgo.ManualPartitioner())), w.Within()
		running.Go(func() {
			for !stopped.Load() {
				err := producer.BeginTransaction()
				if err == nil {
					err = producer.ProduceSync(ctx, &kgo.Record{Topic: "busy", Partition: i}, &kgo.Record{Topic: "busy", Partition: partitions - 1}).FirstErr()
				}
				if err == nil {
					err = producer.EndTransaction(ctx, kgo.TryCommit)
				}
				if err != nil {
					t.Errorf("app-%d: %v", i, err)
					return
				}
			}
		})
	}
	w.Await("a first commit", func() bool { return w.Count("busy") > 2*producers })
	w.awaitComplete()
	seen := 0
	w.Await("ten listings with open transactions", func() bool {
		out := w.run("list", 0)
		if strings.Contains(out, "Hanging") || strings.Contains(out, "Unknown") {
			t.Fatalf("klamm txn list printed:\n%s", out)
		}
		if strings.Contains(out, "app-") {
			seen++
		}
		return seen == 10
	})
}
