//go:build integration

package mirror

import (
	"testing"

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

const promoteOrders = "mirror promote old orders $S --yes --quiet 200ms"

// startFromThreeBrokers is start with three nodes as the source, which get the settings.
func startFromThreeBrokers(t *testing.T, settings ...string) (m *mirrortest.Mirror, source, target *harness.World) {
	t.Helper()
	m = mirrortest.Start(mirrortest.StartSource(t, mirrortest.SourceConfig{Brokers: 3, Settings: settings}), 1)
	return m, m.Source.World, m.Target
}

// stopBroker stops a broker, and replaces the client, which may be connected to it.
func stopBroker(w *harness.World, id int32) {
	w.T.Helper()
	w.Node(id).Stop()
	w.Client = w.NewClient()
}

// mustPromoteOnlyOrders checks that orders opens with the final offset of billing, and that scratch stays read-only.
func mustPromoteOnlyOrders(m *mirrortest.Mirror) {
	m.Target.T.Helper()
	m.Source.Commit("billing", "orders", 700)
	m.Run(0, promoteOrders)
	consumerGroup.mustBeAt(m.Target, "billing", 700)
	mirrortest.Write(m.Target, "orders", 0, "new")
	mustRefuseWrites(m.Target, "scratch")
}

func TestTopicIsPromotedBesideAnOpenTransaction(t *testing.T) {
	t.Parallel()
	m, source, target := start(t)
	clustertest.CreateOnAll(source, "scratch", 1)
	consumerGroup.mirrorBilling(m, "scratch")
	p := txntest.Start(source, "open", txntest.V2)
	p.Send("scratch", 0, "open")
	source.Commit("billing", "orders", 500)
	shareGroup.set(source, "workers", 300)
	awaitNewTopic(m, "later", 1)
	mustPromoteOnlyOrders(m)

	// The round that has waited for the transaction must not write its older offsets.
	p.Commit()
	awaitRound(m)
	consumerGroup.mustBeAt(target, "billing", 700)
	shareGroup.mustBeAt(target, "workers", 300)
}

func TestTopicIsPromotedBesideAnOfflinePartition(t *testing.T) {
	t.Parallel()
	m, source, _ := startFromThreeBrokers(t)
	source.CreateOn("scratch", []int32{3})
	consumerGroup.mirrorBilling(m, "scratch")
	stopBroker(source, 3)
	source.Commit("billing", "orders", 500)
	m.AwaitOutput(health, "group offsets")
	m.AwaitExit(1, status, "group offsets")
	mustPromoteOnlyOrders(m)
}

func TestTopicIsPromotedBesidePartitionsThatAPolicyRefuses(t *testing.T) {
	t.Parallel()
	nodelog.Expect(t, "POLICY_VIOLATION")
	m := mirrortest.Start(mirrortest.StartSource(t, mirrortest.SourceConfig{}), 1, "klamm.policy.max.partitions=2")
	source := m.Source.World
	clustertest.CreateOnAll(source, "scratch", 1)
	consumerGroup.mirrorBilling(m, "scratch")
	check.Equal(t, "CreatePartitions", growTo(source, "scratch", 3), protocol.None)
	mirrortest.Write(source, "scratch", 2, "not copied")
	m.AwaitExit(1, status, "at most 2 partitions")
	mustPromoteOnlyOrders(m)
}

// No broker lists the groups of an offline partition of __consumer_offsets, and none returns an error.
func TestStatusFailsWhileTheSourceLacksACoordinator(t *testing.T) {
	t.Parallel()
	m, source, _ := startFromThreeBrokers(t, "offsets.topic.replication.factor=1")
	consumerGroup.mirrorBilling(m)
	coordinator := grouptest.Coordinator(source, "billing")
	stopBroker(source, coordinator)
	source.AwaitISR("orders", source.Others(coordinator)...)
	for _, topic := range []string{"first", "second"} { // the errors of the closed connections end meanwhile
		mirrortest.Write(source, "orders", 0, "more")
		m.AwaitCopy("orders")
		awaitNewTopic(m, topic, source.Others(coordinator)[0])
	}
	m.AwaitExit(1, status)
	source.Node(coordinator).Restart()
	source.Commit("billing", "orders", 500)
	consumerGroup.await(m, "billing", 500)
	m.AwaitExit(0, status)
}

func TestPromoteRefusesASourceBelowItsMinimumISR(t *testing.T) {
	t.Parallel()
	m, source, target := startFromThreeBrokers(t)
	source.CreateOn("orders", []int32{1, 2})
	source.SetTopicConfigs("orders", "min.insync.replicas=2")
	clustertest.Write(source, "orders", clustertest.Sample(1000))
	mirrorAll(m, "orders")
	stopBroker(source, 2)
	source.AwaitISR("orders", 1)
	clustertest.Write(source, "orders", clustertest.Sample(500), kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	m.Run(1, promote, "orders", "in-sync")
	mustRefuseWrites(target, "orders")

	source.Node(2).Restart()
	source.AwaitISR("orders", 1, 2)
	m.Await("the acknowledged records", func() bool { return target.Count("orders") == 1500 })
	m.Promote()
}
