//go:build integration

package mirror

import (
	"testing"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/mirrortest"
)

const recopyOrders = "mirror recopy old orders $S --yes"

// mustCopyAgain runs a command that replaces the copy of orders, and waits until the new copy equals the source.
func mustCopyAgain(m *mirrortest.Mirror, command string, parts ...string) {
	m.Target.T.Helper()
	before := m.Topic("orders").ID
	m.Run(0, command, parts...)
	m.Await("a new copy of orders", func() bool {
		topic := m.Topic("orders")
		return topic.ID != before && topic.CaughtUp
	})
	m.Target.Client = m.Target.NewClient() // without the old topic ID
	m.MustBeEqual("orders")
	mustRefuseWrites(m.Target, "orders")
}

func TestRecopyKeepsTheGroupsThatHaveMoved(t *testing.T) {
	t.Parallel()
	forEachGroupKind(t, func(t *testing.T, kind groupKind) {
		m, source, target := start(t)
		kind.mirrorBilling(m)
		kind.set(source, "shipping", 200)
		kind.await(m, "shipping", 200)
		kind.consume(target, "billing", 900)

		id := m.Topic("orders").ID
		member := joinOrders(target, kind.Type, "billing")
		m.Run(1, recopyOrders, "billing")
		check.Equal(t, "the topic ID after the refusal", m.Topic("orders").ID, id)
		member.Leave()

		mustCopyAgain(m, recopyOrders)
		kind.set(source, "shipping", 300)
		kind.await(m, "shipping", 300)
		m.AwaitExit(0, status)
		m.Promote()
		kind.mustBeAt(target, "billing", 900)
	})
}

func TestRecopyRefusesToDeleteTheLastCopy(t *testing.T) {
	t.Parallel()
	m, source, target := start(t)
	mirrorThree(m, "orders")
	deleteTopic(source, "orders")
	source.Await("the deletion", func() bool { return len(source.Partitions("orders")) == 0 })
	m.Run(1, recopyOrders, "orders")
	mustHave(target, "orders", three)
}

func TestRecopyEndsARehearsal(t *testing.T) {
	t.Parallel()
	forEachGroupKind(t, func(t *testing.T, kind groupKind) {
		m, source, target := start(t)
		kind.mirrorBilling(m)
		m.Run(0, "mirror failover old orders --yes")
		mirrortest.Write(target, "orders", 0, "rehearsed")
		kind.consume(target, "billing", 900)
		mirrortest.Write(source, "orders", 0, "real")
		mustCopyAgain(m, recopyOrders)
		kind.await(m, "billing", 100)
		m.AwaitExit(0, status)
	})
}

func TestTopicDeleteWarnsOfTheNewCopy(t *testing.T) {
	t.Parallel()
	m, _, target := start(t)
	consumerGroup.mirrorBilling(m)
	target.Commit("billing", "orders", 900)
	mustCopyAgain(m, "topic delete orders --yes", "recopy", "billing")
	m.Run(0, "mirror failover old orders --yes")
	mustCopyAgain(m, "topic delete orders --yes", "recopy")
}

func TestPromotedTopicStaysDeleted(t *testing.T) {
	t.Parallel()
	m, _, target := start(t)
	consumerGroup.mirrorBilling(m)
	m.Run(0, promoteOrders)
	deleteTopic(target, "orders")
	awaitNewTopic(m, "first", 1)
	restartNode(target)
	awaitNewTopic(m, "second", 1)
	check.Equal(t, "the partitions of orders", len(target.Partitions("orders")), 0)
	m.AwaitExit(0, status)
	m.Promote()
}
