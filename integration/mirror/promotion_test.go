//go:build integration

package mirror

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/grouptest"
	"github.com/klamm/klamm/integration/internal/mirrortest"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/integration/internal/txntest"
	"github.com/klamm/klamm/protocol"
)

func TestPromoteRefusesUntilTheSourceIsIdle(t *testing.T) {
	t.Parallel()
	m, source, target := start(t)
	clustertest.CreateOnAll(source, "orders", 1)
	m.Create(".*", ".*")
	m.AwaitCopy("orders")

	load := clustertest.StartLoad(source, "orders", clustertest.LoadConfig{Sync: true, Pause: 5 * time.Millisecond})
	load.AwaitMore(1)
	m.Run(1, "mirror promote old --all $S --yes --quiet 1s", "orders")
	load.Stop()

	p := txntest.Start(source, "open", txntest.V2)
	p.Send("orders", 0, "last")
	m.Run(1, promote, "transaction")
	p.Commit()
	want := txntest.Committed(source, "orders")

	member := grouptest.Join(source, grouptest.Consumer, "billing", "member", "orders")
	grouptest.Settle(1, member)
	member.Commit("orders", 1)
	m.Run(1, promote, "billing")
	mustRefuseWrites(target, "orders")
	member.Commit("orders", 2)
	member.Leave()

	m.Promote()
	m.MustBeEqual("orders")
	check.Equal(t, "the final offset", target.Committed("billing"), 2)
	m.Promote()
	mirrortest.Write(target, "orders", 0, "new")
	check.Equal(t, "CreatePartitions", growTo(target, "orders", 2), protocol.None)
	target.SetTopicConfigs("orders", "retention.ms=-1")
	m.Run(0, "mirror delete old --yes")
	target.Nodes[0].Kill()
	target.Nodes[0].Restart()
	mirrortest.Write(target, "orders", 0, "newer")
	txntest.MustHaveCommitted(target, "orders", append(want, "new", "newer")...)
}

// New clusters give out the same producer IDs.
func TestPromoteRefusesARetentionThatTheSourceLacks(t *testing.T) {
	t.Parallel()
	nodelog.Expect(t, "cannot have the configs of its source")
	m := mirrortest.Start(mirrortest.StartSource(t, mirrortest.SourceConfig{}), 1, "remote.log.storage.system.enable=true", "klamm.remote.url=file://"+t.TempDir())
	clustertest.CreateOnAll(m.Source.World, "orders", 1)
	m.Create(".*", ".*")
	m.AwaitCopy("orders")
	m.Target.SetTopicConfigs("orders", "remote.storage.enable=true")
	m.Source.World.SetTopicConfigs("orders", "cleanup.policy=compact")
	m.Run(1, promote, "cleanup.policy=delete here")
	m.Source.World.SetTopicConfigs("orders", "cleanup.policy=delete")
	m.Promote()
}

func TestFailoverAbortsOpenTransactionsAndKeepsProducersApart(t *testing.T) {
	t.Parallel()
	m, source, target := start(t)
	clustertest.CreateOnAll(source, "orders", 1)
	m.Create(".*", ".*")
	theirs, ours := txntest.Start(source, "app", txntest.V2), txntest.Start(target, "app", txntest.V2)
	check.Equal(t, "the producer ID on the target", ours.ID, theirs.ID)
	theirs.Send("orders", 0, "committed")
	theirs.Commit()
	theirs.Send("orders", 0, "open")
	m.AwaitCopy("orders")
	source.Nodes[0].Kill()

	m.Run(1, promote)
	m.Run(1, "txn abort --topic orders --partition 0 --start-offset 2 --yes", "still open")
	m.Run(0, failover, "orders")
	check.Equal(t, "the last stable offset", txntest.LastStableOffset(target, "orders", 0), 4)
	ours.Send("orders", 0, "ours")
	ours.Commit()
	txntest.MustHaveCommitted(target, "orders", "committed", "ours")

	source.Nodes[0].Restart()
	theirs.Commit()
	m.AwaitOutput(health, "orders-0")
	mustHave(target, "orders", "0:committed 4:ours")
}

func TestShareGroupContinuesAfterPromotion(t *testing.T) {
	t.Parallel()
	m, source, target := start(t)
	clustertest.CreateOnAll(source, "jobs", 1)
	mirrortest.Write(source, "jobs", 0, "a", "b", "c")
	m.Create(".*", ".*")
	grouptest.Configure(source, "workers", "share.auto.offset.reset", "earliest")
	worker := grouptest.Join(source, grouptest.Share, "workers", "first", "jobs")
	grouptest.Settle(1, worker)
	worker.Acquire("jobs")
	worker.Acknowledge("jobs", 0, grouptest.Accept, grouptest.Accept)
	worker.Leave()
	m.AwaitCopy("jobs")
	m.Promote()

	worker = grouptest.Join(target, grouptest.Share, "workers", "second", "jobs")
	grouptest.Settle(1, worker)
	acquired := worker.Acquire("jobs")
	if len(acquired) != 1 || acquired[2] == 0 {
		t.Errorf("the group acquires %v on the target, want only offset 2", acquired)
	}
}

// The target is throttled, so the source's offsets are ahead of the output that it has.
func TestLoopSkipsNoInputAfterFailover(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	const inputs, padding = 3000, 4000
	m := mirrortest.Start(mirrortest.StartSource(t, mirrortest.SourceConfig{}), 3, "klamm.mirror.max.bytes.per.second=200000")
	source, target := m.Source.World, m.Target
	clustertest.CreateOnAll(source, "input", 1)
	clustertest.CreateOnAll(source, "output", 3)
	var records []clustertest.Record
	for n := range inputs {
		records = append(records, clustertest.Record{Value: strconv.Itoa(n)})
	}
	clustertest.Write(source, "input", records)
	m.Create(".*", ".*")
	m.AwaitCopy("input", "output")
	m.Await("the end of the first copy", func() bool { return m.Topic("output").CaughtUp && m.Topic("input").CaughtUp })

	loop(source, 100, padding)
	m.AwaitOffset("loop", "input", 100)
	loop(source, inputs, padding)
	source.Nodes[0].Kill()
	m.Run(0, failover)
	copied := len(txntest.Committed(target, "output"))
	t.Logf("the target has %d results, and the offset %d", copied, target.Committed("loop"))
	if copied == inputs {
		t.Fatal("the failover has lost no output, so the test shows nothing")
	}

	loop(target, inputs, 0)
	results := make(map[string]bool)
	for _, r := range mirrortest.Read(target, "output", mirrortest.ReadCommitted) {
		results[string(r.Key)] = true
	}
	for n := range inputs {
		if !results[strconv.Itoa(n)] {
			t.Fatalf("input %d has no result", n)
		}
	}
}

// loop copies the input below an offset to keys of the output, in transactions, and then leaves its group.
func loop(w *harness.World, until int64, padding int) {
	w.T.Helper()
	session, err := kgo.NewGroupTransactSession(kgo.SeedBrokers(w.Bootstrap()...), kgo.TransactionalID("loop"), kgo.ConsumerGroup("loop"),
		kgo.ConsumeTopics("input"), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	check.NoError(w.T, err)
	defer session.Close()
	for next, ctx := int64(0), w.Within(); next < until; {
		fetches := session.PollRecords(ctx, 20)
		check.NoError(w.T, fetches.Err())
		check.NoError(w.T, session.Begin())
		var results []*kgo.Record
		for _, r := range fetches.Records() {
			results, next = append(results, &kgo.Record{Topic: "output", Key: r.Value, Value: make([]byte, padding)}), r.Offset+1
		}
		check.NoError(w.T, session.ProduceSync(ctx, results...).FirstErr())
		committed, err := session.End(ctx, kgo.TryCommit)
		check.NoError(w.T, err)
		check.Equal(w.T, "committed", committed, true)
	}
}

// The source keeps tombstones for a day again before the copy continues, so only a comparison finds the missed one.
func TestDifferenceThatVerifyFindsBlocksPromotion(t *testing.T) {
	t.Parallel()
	m, source, _ := start(t, "log.cleaner.backoff.ms=50")
	clustertest.CreateOnAll(source, "prices", 1, "cleanup.policy=compact", "segment.ms=100", "min.cleanable.dirty.ratio=0")
	mirrortest.Write(source, "prices", 0, "tea=1", "jam=1")
	m.Create(".*", ".*")
	m.AwaitCopy("prices")
	m.Pause("prices")
	keepTombstones := func(ms string) {
		source.SetTopicConfigs("prices", "delete.retention.ms="+ms)
		source.Await("the config", func() bool { return configOf(source, "prices", "delete.retention.ms") == ms })
	}
	keepTombstones("0")
	mirrortest.Write(source, "prices", 0, "jam=")
	source.Await("the tombstone to expire", func() bool {
		mirrortest.Write(source, "prices", 0, "filler=x")
		return !strings.Contains(mirrortest.Values(source, "prices"), "jam")
	})
	keepTombstones("86400000")
	m.Resume()
	m.AwaitCopy("prices")

	m.Run(1, verify, "prices-0")
	m.AwaitOutput(health, "a comparison has found a difference")
	m.Run(1, promote, "unverified")
}
