//go:build integration

package mirror

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/clustertest"
	"github.com/klamm/klamm/integration/internal/mirrortest"
	"github.com/klamm/klamm/integration/internal/txntest"
	"github.com/klamm/klamm/protocol"
)

func TestMirrorFollowsItsSource(t *testing.T) {
	t.Parallel()
	s := mirrortest.StartSource(t, mirrortest.SourceConfig{Settings: []string{"log.retention.ms=987654321"}})
	m := mirrortest.Start(s, 3)
	source, target := s.World, m.Target
	clustertest.CreateOnAll(source, "orders", 1, "max.message.bytes=123456")
	clustertest.CreateOnAll(source, "private", 1)
	mirrortest.Write(source, "orders", 0, "a", "b", "c")
	check.Equal(t, "DeleteRecords", deleteRecords(source, "orders", 1), protocol.None)
	m.Create("orders|later", ".*")
	m.MustBeEqual("orders")
	mustHave(target, "orders", "1:b 2:c")
	check.Equal(t, "the topic's own config", configOf(target, "orders", "max.message.bytes"), "123456")
	check.Equal(t, "the source's default", configOf(target, "orders", "retention.ms"), "987654321")

	for _, codec := range clustertest.Codecs {
		clustertest.Write(source, "orders", clustertest.Sample(200), kgo.ProducerBatchCompression(codec))
	}
	clustertest.CreateOnAll(source, "later", 2, "message.timestamp.type=LogAppendTime")
	mirrortest.Write(source, "later", 1, "d")
	check.Equal(t, "CreatePartitions", growTo(source, "orders", 3), protocol.None)
	mirrortest.Write(source, "orders", 2, "e")
	source.SetTopicConfigs("orders", "max.message.bytes=234567")
	source.Commit("billing", "orders", 500)
	m.MustBeEqual("orders", "later")
	m.AwaitOffset("billing", "orders", 500)
	m.Await("the changed config", func() bool { return configOf(target, "orders", "max.message.bytes") == "234567" })

	// The new log start lies inside a batch.
	check.Equal(t, "DeleteRecords", deleteRecords(source, "orders", 100), protocol.None)
	m.Await("the new log start", func() bool { return mirrortest.LogStart(target, "orders", 0) == 100 })
	m.MustBeEqual("orders")
	m.Run(0, verify)
	m.Run(0, status, "orders", "later", "mirroring")
	check.Equal(t, "a topic outside the pattern exists", strings.Contains(m.Run(0, "topic list"), "private"), false)

	mirrortest.Write(source, "private", 0, "f")
	m.Run(0, "mirror alter old --topics .* $S --yes")
	m.MustBeEqual("private")
	target.SameLogs("orders", "later", "private")
}

func TestTransactionsAreCopiedAsTheyEnd(t *testing.T) {
	t.Parallel()
	m, source, target := start(t)
	clustertest.CreateOnAll(source, "orders", 1)
	m.Create(".*", ".*")
	for _, version := range txntest.Protocols {
		p := txntest.Start(source, "ended-"+version.String(), version)
		p.Send("orders", 0, "committed")
		p.Commit()
		p.Send("orders", 0, "aborted")
		p.Abort()
		txntest.Committed(source, "orders")
	}
	awaitRound(m)
	open := txntest.Start(source, "open", txntest.V2)
	open.Send("orders", 0, "open")
	mirrortest.Write(source, "orders", 0, "plain")
	m.MustBeEqual("orders")
	mustHave(target, "orders", "0:committed 4:committed")

	// The offset may follow output that the open transaction holds back.
	source.Commit("billing", "orders", 5)
	m.AwaitOutput(status, "transaction")
	check.Equal(t, "the offset during the transaction", target.Committed("billing"), 0)
	open.Commit()
	txntest.Committed(source, "orders")
	m.MustBeEqual("orders")
	mustHave(target, "orders", "0:committed 4:committed 8:open 9:plain")
	m.AwaitOffset("billing", "orders", 5)
}

func TestCompactedTopicIsCopiedWithItsGaps(t *testing.T) {
	t.Parallel()
	m, source, target := start(t, "log.cleaner.backoff.ms=50")
	clustertest.CreateOnAll(source, "prices", 1, "cleanup.policy=compact", "max.compaction.lag.ms=100")
	mirrortest.Write(source, "prices", 0, "tea=1", "jam=1", "tea=2", "rum=1", "jam=")
	source.Await("compaction", func() bool { return mirrortest.Values(source, "prices") == "2:tea=2 3:rum=1 4:jam=" })
	m.Create(".*", ".*")
	m.MustBeEqual("prices")

	mirrortest.Write(source, "prices", 0, "rum=2", "tea=3")
	m.Await("compaction on the target", func() bool { return mirrortest.Values(target, "prices") == "4:jam= 5:rum=2 6:tea=3" })
	m.Run(0, verify)
	m.Promote()
}

func TestMirroredTopicRefusesChanges(t *testing.T) {
	t.Parallel()
	m, source, target := start(t)
	clustertest.CreateOnAll(source, "orders", 1)
	mirrortest.Write(source, "orders", 0, "a", "b")
	clustertest.CreateOnAll(source, "taken", 1)
	mirrortest.Write(source, "taken", 0, "theirs")
	clustertest.CreateOnAll(target, "taken", 1)
	m.Create(".*", ".*")
	m.AwaitCopy("orders")

	mustRefuseWrites(target, "orders")
	_, err := txntest.Start(target, "local", txntest.V2).TryProduce("orders", 0, "refused")
	check.Equal(t, "a transactional write", protocol.CodeOf(err), protocol.ErrPolicyViolation)
	check.Equal(t, "DeleteRecords", deleteRecords(target, "orders", 1), protocol.ErrPolicyViolation)
	check.Equal(t, "CreatePartitions", growTo(target, "orders", 2), protocol.ErrPolicyViolation)
	err = clustertest.TryConfigure(target, kmsg.ConfigResourceTypeTopic, "orders", "retention.ms=1")
	check.Equal(t, "a change of a copied config", protocol.CodeOf(err), protocol.ErrPolicyViolation)
	target.SetTopicConfigs("orders", "segment.ms=3600000")
	m.Run(1, "mirror delete old --yes", "orders")

	// The marker of a local transaction would take the offset of the source's next record.
	local := txntest.Start(target, "marker", txntest.V1)
	add := &kmsg.AddPartitionsToTxnRequest{
		TransactionalID: local.TransactionalID, ProducerID: local.ID, ProducerEpoch: local.Epoch,
		Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "orders", Partitions: []int32{0}}},
	}
	_, err = add.RequestWith(target.Within(), target.NewClient(kgo.MaxVersions(kversion.V2_8_0())))
	check.NoError(t, err)
	local.Abort()
	local.AwaitState("CompleteAbort")
	mirrortest.Write(source, "orders", 0, "c")
	m.MustBeEqual("orders")

	mirrortest.Write(target, "taken", 0, "ours")
	m.AwaitOutput(status, "taken")
	mustHave(target, "taken", "0:ours")
}

func TestConsumerThatHasMovedIsNotRewound(t *testing.T) {
	t.Parallel()
	m, source, target := start(t)
	clustertest.CreateOnAll(source, "orders", 1)
	mirrortest.Write(source, "orders", 0, "a", "b", "c", "d")
	source.Commit("moved", "orders", 1)
	source.Commit("staying", "orders", 1)
	m.Create(".*", ".*")
	m.AwaitOffset("moved", "orders", 1)

	consumer := target.NewClient(kgo.ConsumerGroup("moved"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
	records := consumer.PollFetches(target.Within()).Records()
	check.Equal(t, "the first offset after the move", records[0].Offset, 1)
	check.NoError(t, consumer.CommitRecords(target.Within(), records...))
	consumer.Close()

	// The mark of a copied offset must outlast the coordinator.
	target.Nodes[0].Kill()
	target.Nodes[0].Restart()
	source.Commit("moved", "orders", 2)
	source.Commit("staying", "orders", 2)
	m.AwaitOffset("staying", "orders", 2)
	m.Run(0, "mirror resolve old moved --keep here --yes")
	m.Promote()
	check.Equal(t, "the offset of the moved group", target.Committed("moved"), 4)
}
