//go:build integration

package upgrade

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/nodelog"
	"github.com/klamm/klamm/integration/internal/txntest"
	"github.com/klamm/klamm/protocol"
)

// The last release takes no transaction markers.

// A producer that starts before the upgrade gets only retriable errors, and commits after it.
func TestReleaseTransactionsWaitForTheUpgrade(t *testing.T) {
	t.Parallel()
	nodelog.Expect(t, "transactions are refused until all brokers are upgraded")
	w := startForTransactions(t)
	producer := w.NewClient(kgo.TransactionalID("app"), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.RetryBackoffFn(func(int) time.Duration { return 50 * time.Millisecond }))
	committed, ctx := make(chan error, 1), w.Within()
	go func() { committed <- commitToEachPartition(ctx, producer) }()
	for id := int32(1); id <= 3; id++ {
		mustRefuseTransactions(w)
		select {
		case err := <-committed:
			t.Fatalf("the producer finished with %v while %d nodes were not upgraded", err, 4-id)
		default:
		}
		if records := w.Count("t"); records != 0 {
			t.Fatalf("the topic has %d records before the end of the upgrade", records)
		}
		upgradeNode(w, id)
	}
	check.NoError(t, <-committed)
	txntest.MustHaveCommitted(w, "t", "value", "value", "value")
}

// Transactions begin while the only old node is down. It returns and leads one of their
// partitions, so their markers have to wait for its upgrade.
func TestReleaseTransactionsFinishAfterAnOldNodeReturns(t *testing.T) {
	t.Parallel()
	w := startForTransactions(t, "transaction.state.log.replication.factor=2", "offsets.topic.replication.factor=2")
	upgradeNode(w, 1)
	upgradeNode(w, 2)
	w.AwaitCanStop(3)
	w.Node(3).Stop()
	committing, aborting := txntest.Start(w, "committing", txntest.V2), txntest.Start(w, "aborting", txntest.V1)
	early := txntest.Start(w, "early", txntest.V2)
	var committingOffset int64
	for partition := range int32(3) {
		aborting.Send("t", partition, "aborted")
		early.Send("t", partition, "aborted early")
		committingOffset = committing.Send("t", partition, "committed")
	}
	early.Abort()
	early.AwaitState("CompleteAbort")
	committing.SendOffset("group", "t", 7)
	coordinator := committing.Coordinator()

	w.Node(3).Restart()
	w.AwaitISR("t", 1, 2, 3)
	w.Await("the old node to lead its partition", func() bool {
		harness.Ask[*kmsg.ElectLeadersResponse](w, kmsg.NewPtrElectLeadersRequest())
		return slices.ContainsFunc(w.Partitions("t"), func(p kmsg.MetadataResponseTopicPartition) bool { return p.Leader == 3 })
	})
	mustRefuseTransactions(w)
	// The producer still knows its coordinator.
	resp := harness.AskAt[*kmsg.EndTxnResponse](w, coordinator,
		&kmsg.EndTxnRequest{TransactionalID: committing.TransactionalID, ProducerID: committing.ID, ProducerEpoch: committing.Epoch, Commit: true})
	if resp.ErrorCode != 0 && !txntest.Retriable(resp.ErrorCode) {
		t.Fatalf("EndTxn returned %v", kerr.ErrorForCode(resp.ErrorCode))
	}
	// The last release overlooks a transaction at offset 0, so it may stop only at the next one.
	if got := txntest.LastStableOffset(w, "t", 2); got > committingOffset {
		t.Errorf("the old node has the last stable offset %d without a marker for offset %d", got, committingOffset)
	}

	upgradeNode(w, 3)
	if resp.ErrorCode != 0 {
		committing.Commit()
	}
	aborting.Abort()
	txntest.MustHaveCommitted(w, "t", "committed", "committed", "committed")
	if got := w.CommittedFor("group", "t"); got != 7 {
		t.Errorf("the group has offset %d, want 7", got)
	}
}

// This build writes a tombstone for the empty transactional ID before a fatal error and before the
// response to a repeated EndTxn. The first release with transactions must load the state around it.
func TestReleaseLoadsTransactionsAroundBarriers(t *testing.T) {
	t.Parallel()
	w := startRelease(t, "5fcbb13", false, "transaction.state.log.num.partitions=1")
	const upgraded, released = 1, 2
	w.CreateOn("t", []int32{1, 2, 3})
	committed, open := txntest.Start(w, "committed", txntest.V1), txntest.Start(w, "open", txntest.V2)
	upgradeNode(w, upgraded)
	moveCoordinator(w, protocol.TransactionStateTopic, upgraded)
	committed.Send("t", 0, "before")
	committed.Commit()
	committed.AwaitState("CompleteCommit")
	open.Send("t", 0, "across")
	records := w.Count(protocol.TransactionStateTopic)
	committed.Commit()
	if err := txntest.New(w, "unknown", txntest.V2).TryEnd(true); !errors.Is(err, protocol.ErrInvalidProducerIDMapping) {
		t.Fatalf("EndTxn of an unknown ID returned %v", err)
	}
	if barriers := w.Count(protocol.TransactionStateTopic) - records; barriers < 2 {
		t.Fatalf("the coordinator wrote %d barriers, want 2", barriers)
	}

	moveCoordinator(w, protocol.TransactionStateTopic, released)
	committed.Commit()
	open.Commit()
	txntest.MustHaveCommitted(w, "t", "before", "across")
	listed := harness.AskAt[*kmsg.ListTransactionsResponse](w, released, kmsg.NewPtrListTransactionsRequest())
	if len(listed.TransactionStates) != 2 {
		t.Errorf("the release lists %+v, want two transactional IDs", listed.TransactionStates)
	}
}

// startForTransactions starts the last release with the topic "t". Each node leads one partition.
func startForTransactions(t *testing.T, settings ...string) *harness.World {
	t.Helper()
	w := startRelease(t, harness.FirstRelease, false, append(settings, "transaction.state.log.num.partitions=1")...)
	w.CreateOn("t", []int32{1, 2, 3}, []int32{2, 3, 1}, []int32{3, 1, 2})
	w.AwaitISR("t", 1, 2, 3)
	return w
}

func upgradeNode(w *harness.World, id int32) {
	w.T.Helper()
	w.AwaitCanStop(id)
	n := w.Node(id)
	n.Stop()
	n.Use(harness.Binary(w.T))
	n.Restart()
	w.AwaitISR("t", 1, 2, 3)
}

// mustRefuseTransactions checks that no broker lets a new producer start.
func mustRefuseTransactions(w *harness.World) {
	w.T.Helper()
	for id := int32(1); id <= 3; id++ {
		found := harness.AskAt[*kmsg.FindCoordinatorResponse](w, id, &kmsg.FindCoordinatorRequest{CoordinatorType: 1, CoordinatorKeys: []string{"new"}})
		initialized := harness.AskAt[*kmsg.InitProducerIDResponse](w, id,
			&kmsg.InitProducerIDRequest{TransactionalID: new("new"), TransactionTimeoutMillis: 60_000, ProducerID: -1, ProducerEpoch: -1})
		for request, code := range map[string]int16{"FindCoordinator": found.Coordinators[0].ErrorCode, "InitProducerId": initialized.ErrorCode} {
			if !txntest.Retriable(code) {
				w.T.Errorf("%s at broker %d returned %v, want a retriable error", request, id, kerr.ErrorForCode(code))
			}
		}
	}
}

// commitToEachPartition begins again after a retriable error, as an application does when
// its client has given up. It returns any other error.
func commitToEachPartition(ctx context.Context, producer *kgo.Client) error {
	for err := producer.BeginTransaction(); err != nil; err = producer.BeginTransaction() {
		if code := new(kerr.Error); ctx.Err() != nil || errors.As(err, &code) && !txntest.Retriable(code.Code) {
			return err
		}
	}
	var records []*kgo.Record
	for partition := range int32(3) {
		records = append(records, &kgo.Record{Topic: "t", Partition: partition, Value: []byte("value")})
	}
	if err := producer.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return err
	}
	return producer.EndTransaction(ctx, kgo.TryCommit)
}
