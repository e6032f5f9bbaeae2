//go:build integration

package distance

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/mirrortest"
	"github.com/klamm/klamm/integration/internal/remotetest"
	"github.com/klamm/klamm/integration/internal/txntest"
)

func TestRecoveryPointsAreAtomicUnderTransactions(t *testing.T) {
	atEachDistance(t, func(t *testing.T, hosts harness.Hosts) {
		const producers, points = 6, 3
		bucket := remotetest.New(t)
		hosts.Brokers = 3
		hosts.Settings = append(bucket.Settings(), "offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3")
		w := start(t, hosts)
		w.create("debits", 2, 1, 2, 3)
		w.create("credits", 2, 2, 3, 1)
		var stops []func() []string
		for i := range producers {
			stops = append(stops, w.transact(fmt.Sprint("teller", i), "debits", "credits"))
		}
		w.Await("the first transactions", func() bool { return w.Count("debits") > 4*producers })

		w.run("backup enable --interval 1s --yes")
		atomicPoints := make(map[int64]bool) // by time
		w.Await("atomic recovery points", func() bool {
			stores, err := admin.BackupStores(w.Within(), bucket.Config, "")
			check.NoError(t, err)
			for _, store := range stores {
				if newest := store.Points[0]; newest.Atomic {
					atomicPoints[newest.TimeMs] = true
				}
			}
			return len(atomicPoints) >= points
		})

		var committed []string
		for _, stop := range stops {
			committed = append(committed, stop()...)
		}
		slices.Sort(committed)
		for _, topic := range []string{"debits", "credits"} {
			w.Await("exactly the committed records in "+topic, func() bool { // the last markers may be in transit
				return slices.Equal(slices.Sorted(slices.Values(txntest.Committed(w.World, topic))), committed)
			})
		}
	})
}

// transact commits transactions that each write one value to all topics, until stop is called.
func (w *world) transact(id string, topics ...string) (stop func() (committed []string)) {
	client, ctx := w.NewClient(kgo.TransactionalID(id)), w.T.Context()
	commit := func(value string) error {
		if err := client.BeginTransaction(); err != nil {
			return err
		}
		var records []*kgo.Record
		for _, topic := range topics {
			records = append(records, &kgo.Record{Topic: topic, Value: []byte(value)})
		}
		if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
			return err
		}
		return client.EndTransaction(ctx, kgo.TryCommit)
	}
	var stopped atomic.Bool
	var running sync.WaitGroup
	var committed []string
	running.Go(func() {
		for !stopped.Load() {
			value := fmt.Sprint(id, "-", len(committed))
			if err := commit(value); err != nil {
				if ctx.Err() == nil {
					w.T.Errorf("commit %s: %v", value, err)
				}
				return
			}
			committed = append(committed, value)
		}
	})
	w.T.Cleanup(running.Wait)
	return func() []string {
		stopped.Store(true)
		running.Wait()
		return committed
	}
}

// The target's nodes are far from each other and from the source. A promotion needs an idle source,
// so the writes stop for that step only.
func TestDistantMirrorCatchesUpAndIsPromoted(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	node := harness.Configured(t, harness.Klamm)
	source := &mirrortest.Source{World: node.World()}
	m := mirrortest.New(source)
	c, network := harness.Hosts{Brokers: 3, RoundTrip: betweenRegions, Settings: m.Settings(3)}.Start(t)
	m.Target = mirrortest.NewWorld(t, c)

	address, enter := network.AddHost()
	for id := int32(1); id <= 3; id++ {
		network.SetRoundTrip(id, 4, betweenRegions)
	}
	node.Address = fmt.Sprint(address, ":", harness.BrokerPort)
	node.Configure("listeners=PLAINTEXT://" + node.Address + ",CONTROLLER://" + node.Controller)
	node.Format("-t", mirrortest.SourceID)
	node.Wrap(enter...)
	node.Restart()
	w := newWorld(t, source.Cluster)
	source.World, source.Properties = w.World, []string{"bootstrap.servers=" + node.Address}
	m.PointAt(source)

	w.create("orders", 1, 1)
	load := w.writeSteadily("orders")
	m.Create(".*", ".*")
	m.AwaitCopy("orders")
	leader := c.Node(m.Target.Leader("orders"))
	leader.Stop()
	leader.Restart()
	m.Target.AwaitISR("orders", 1, 2, 3)

	acked := load.Stop()
	m.Promote()
	m.MustBeEqual("orders")
	m.Target.Produce("orders", "promoted")
	m.Target.MustHave("orders", append(acked, "promoted"))
}
