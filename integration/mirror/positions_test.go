//go:build integration

package mirror

import (
	"testing"
	"time"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/grouptest"
	"github.com/klamm/klamm/integration/internal/mirrortest"
	"github.com/klamm/klamm/integration/internal/txntest"
	"github.com/klamm/klamm/protocol"
)

func TestShareGroupKeepsItsBacklogAfterFailover(t *testing.T) {
	t.Parallel()
	m, source, target := start(t)
	createWithRecords(source, "orders", 1000)
	shareGroup.set(source, "waiting", 0)
	shareGroup.set(source, "working", 100)
	mirrorAll(m, "orders")
	shareGroup.consume(source, "working", 700)
	joinOrders(source, grouptest.Share, "working")
	awaitRound(m)
	source.Nodes[0].Kill()
	m.Run(0, failover)
	shareGroup.mustBeAt(target, "waiting", 0)
	mustAcquireFrom(target, "waiting", 0)
	mustAcquireFrom(target, "working", 700)
}

func TestShareGroupMovesBeforeThePromotion(t *testing.T) {
	t.Parallel()
	m, _, target := start(t)
	shareGroup.mirrorBilling(m)
	mustAcquireFrom(target, "billing", 100)
}

func TestGroupConfigsFollowTheSource(t *testing.T) {
	t.Parallel()
	m, source, _ := start(t)
	consumerGroup.mirrorBilling(m)
	shareGroup.set(source, "workers", 0)
	for _, c := range []struct{ group, key, value string }{
		{"workers", "share.auto.offset.reset", "earliest"},
		{"workers", "share.isolation.level", "read_committed"},
		{"billing", "consumer.session.timeout.ms", "50000"},
		{"billing", "consumer.session.timeout.ms", "55000"},
	} {
		grouptest.Configure(source, c.group, c.key, c.value)
		awaitGroupConfig(m, c.group, c.key, c.value)
	}
}

func TestPositionThatIsDeletedHereReturns(t *testing.T) {
	t.Parallel()
	forEachGroupKind(t, func(t *testing.T, kind groupKind) {
		m, _, target := start(t)
		kind.mirrorBilling(m)
		grouptest.Delete(target, "billing")
		kind.await(m, "billing", 100)
	})
}

func TestFirstCopyEndsUnderOverlappingTransactions(t *testing.T) {
	t.Parallel()
	m, source, target := start(t)
	createWithRecords(source, "orders", 1000)
	source.Commit("billing", "orders", 100)
	older, newer := txntest.Start(source, "first", txntest.V2), txntest.Start(source, "second", txntest.V2)
	older.Send("orders", 0, "result")
	newer.Send("orders", 0, "result")
	m.Create(".*", ".*")
	m.AwaitCopy("orders")
	m.Await("the end of the first copy, and the offset", func() bool {
		m.AwaitPasses(3) // each transaction spans several rounds
		older.Commit()
		older.Send("orders", 0, "result")
		older, newer = newer, older
		return m.Topic("orders").CaughtUp && target.Committed("billing") == 100
	})
}

func TestGroupWaitsAtTheLogStartDuringTheFirstCopy(t *testing.T) {
	t.Parallel()
	forEachGroupKind(t, func(t *testing.T, kind groupKind) {
		m, source, _ := start(t)
		createWithRecords(source, "orders", 1000)
		check.Equal(t, "DeleteRecords", deleteRecords(source, "orders", 50), protocol.None)
		p := txntest.Start(source, "open", txntest.V2)
		p.Send("orders", 0, "result")
		kind.set(source, "billing", 100)
		m.Create(".*", ".*")
		m.AwaitCopy("orders")
		kind.await(m, "billing", 50)
		p.Commit()
		kind.await(m, "billing", 100)
		m.AwaitExit(0, status)
	})
}

func TestNewGroupWaitsAtTheLogStartBehindAnOpenTransaction(t *testing.T) {
	t.Parallel()
	m, source, target := start(t)
	consumerGroup.mirrorBilling(m)
	txntest.Start(source, "open", txntest.V2).Send("orders", 0, "result")
	source.Commit("billing", "orders", 200)
	for _, group := range []string{"shipping", "audit"} { // the second begins while a round is waiting
		source.Commit(group, "orders", 500)
		consumerGroup.await(m, group, 0)
	}
	source.Nodes[0].Kill()
	m.Run(0, failover)
	consumerGroup.mustBeAt(target, "shipping", 0)
	consumerGroup.mustBeAt(target, "billing", 100)
}

// trimBehindTransaction moves billing and the log start to 500 on the source, while a transaction delays the offsets.
func trimBehindTransaction(m *mirrortest.Mirror, kind groupKind) *txntest.Producer {
	source := m.Source.World
	source.T.Helper()
	clustertest.CreateOnAll(source, "invoices", 1)
	kind.mirrorBilling(m, "invoices")
	p := txntest.Start(source, "open", txntest.V2)
	p.Send("invoices", 0, "result")
	kind.set(source, "billing", 500)
	check.Equal(source.T, "DeleteRecords", deleteRecords(source, "orders", 500), protocol.None)
	for _, topic := range []string{"first", "second"} { // fetches and passes see the new log start
		mirrortest.Write(source, "orders", 0, "more")
		m.AwaitCopy("orders")
		awaitNewTopic(m, topic, 1)
	}
	return p
}

func mustHaveOffset(w *harness.World, topic string, offset int64) {
	w.T.Helper()
	if logStart := mirrortest.LogStart(w, topic, 0); logStart > offset {
		w.T.Fatalf("%s starts at offset %d, so it lacks offset %d", topic, logStart, offset)
	}
}

func TestLogStartFollowsOnlyWithThePositions(t *testing.T) {
	t.Parallel()
	forEachGroupKind(t, func(t *testing.T, kind groupKind) {
		m, _, target := start(t)
		p := trimBehindTransaction(m, kind)
		mustHaveOffset(target, "orders", 100)
		p.Commit()
		m.Await("the source's log start", func() bool { return mirrortest.LogStart(target, "orders", 0) == 500 })
		kind.mustBeAt(target, "billing", 500)
	})
}

func TestFailoverKeepsTheInputOfAnAbortedTransaction(t *testing.T) {
	t.Parallel()
	m, source, target := start(t)
	trimBehindTransaction(m, consumerGroup)
	restartNode(target)
	mirrortest.Write(source, "orders", 0, "more")
	m.AwaitCopy("orders")
	source.Nodes[0].Kill()
	m.Run(0, failover)
	consumerGroup.mustBeAt(target, "billing", 100)
	mustHaveOffset(target, "orders", 100)
}

func TestFailoverRaisesAPositionBelowAGap(t *testing.T) {
	t.Parallel()
	m, source, target := start(t)
	consumerGroup.mirrorBilling(m)
	m.Pause("orders")
	clustertest.Write(source, "orders", clustertest.Sample(200))
	clustertest.Write(source, "orders", clustertest.Sample(300))
	check.Equal(t, "DeleteRecords", deleteRecords(source, "orders", 1200), protocol.None)
	m.Resume()
	m.AwaitCopy("orders")
	source.Nodes[0].Kill()
	m.Run(0, failover)
	consumerGroup.mustBeAt(target, "billing", 1200)
}

func TestCopiedOffsetsOutlastTheirRetentionWhileTheSourceIsDown(t *testing.T) {
	harness.Soak(t)
	t.Parallel()
	s := mirrortest.StartSource(t, mirrortest.SourceConfig{})
	m := mirrortest.Start(s, 1, "offsets.retention.minutes=1", "offsets.retention.check.interval.ms=100")
	target := m.Target
	consumerGroup.mirrorBilling(m)
	s.Nodes[0].Kill()
	clustertest.CreateOnAll(target, "local", 1)
	target.Commit("first-witness", "local", 0)
	time.Sleep(5 * time.Second) // the second offset expires after the failover
	target.Commit("second-witness", "local", 0)

	check.Eventually(t, 3*time.Minute, "an offset expires", func() bool { return target.Committed("first-witness") == -1 })
	consumerGroup.mustBeAt(target, "billing", 100)
	m.Run(0, failover)
	target.Await("another offset to expire", func() bool { return target.Committed("second-witness") == -1 })
	consumerGroup.mustBeAt(target, "billing", 100)
}
