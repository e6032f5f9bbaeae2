//go:build integration

package regressions

import (
	"errors"
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/requests"
	"github.com/klamm/klamm/integration/internal/txntest"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// smallStateTopic keeps the start of a test's own node quick.
const smallStateTopic = "transaction.state.log.num.partitions=1"

// transactional returns a connection, a new topic and a producer.
func transactional(t *testing.T, n *harness.Node, version txntest.Protocol) (*conn, *harness.World, string, *txntest.Producer) {
	c, w := dial(t, n.Address), n.World()
	w.T = t
	return c, w, createTopic(c), txntest.Start(w, unique(t, "transaction"), version)
}

func wantError(t *testing.T, what string, got error, want ...protocol.Error) {
	t.Helper()
	wantCode(t, what, int16(protocol.CodeOf(got)), want...)
}

func endTxn(c *conn, p *txntest.Producer, epoch int16, commit bool) *kmsg.EndTxnResponse {
	return ask[*kmsg.EndTxnResponse](c, 5, &kmsg.EndTxnRequest{TransactionalID: p.TransactionalID, ProducerID: p.ID, ProducerEpoch: epoch, Commit: commit})
}

func produceInTransaction(c *conn, version int16, p *txntest.Producer, topic string, data []byte) int16 {
	req := produceRequest(topic, data)
	req.TransactionID = &p.TransactionalID
	return ask[*kmsg.ProduceResponse](c, version, req).Topics[0].Partitions[0].ErrorCode
}

func TestAbortedRangesAreSortedAndOnlyForReadCommitted(t *testing.T) {
	t.Parallel()
	n := ownNode(t, smallStateTopic)
	_, w, topic, p := transactional(t, n, txntest.V1)
	p.Send(topic, 0, "a", "b")
	p.Abort()
	p.Send(topic, 0, "c", "d")
	p.Commit()
	p.AwaitState("CompleteCommit") // otherwise the coordinator may write the marker again, which takes an offset
	restart(n, syscall.SIGTERM)
	p.Send(topic, 0, "e", "f")
	p.Abort()
	txntest.MustHaveCommitted(w, topic, "c", "d")
	p.AwaitState("CompleteAbort")
	c := dial(t, n.Address)
	for isolation, want := range [][]int64{nil, {0, 6}} {
		req := requests.Fetch(topic, requests.NoID, requests.From(0, 0))
		req.IsolationLevel = int8(isolation)
		got := ask[*kmsg.FetchResponse](c, 12, req).Topics[0].Partitions[0]
		var aborted []int64
		for _, txn := range got.AbortedTransactions {
			aborted = append(aborted, txn.FirstOffset)
		}
		if !slices.Equal(aborted, want) || got.LastStableOffset != 9 || len(got.RecordBatches) == 0 {
			t.Errorf("isolation level %d: aborted %v, want %v; last stable offset %d, want 9", isolation, aborted, want, got.LastStableOffset)
		}
	}
}

func TestAbortAddsExactlyOneMarker(t *testing.T) {
	t.Parallel()
	c, _, topic, p := transactional(t, sharedNode(t), txntest.V2)
	p.Send(topic, 0, "a", "b", "c", "d", "e")
	p.Abort()
	p.AwaitState("CompleteAbort")
	wantOffsets(c, topic, 0, 6)
}

func TestLateRequestsDoNotAffectTheNextTransaction(t *testing.T) {
	t.Parallel()
	c, w, topic, p := transactional(t, sharedNode(t), txntest.V2)
	old := p.Epoch
	p.Send(topic, 0, "first")
	p.Commit()
	p.Send(topic, 0, "second")
	wantCode(t, "a late abort", endTxn(c, p, old, false).ErrorCode, protocol.ErrProducerFenced)
	late := records(batch.Options{Transactional: true, Producer: &batch.Producer{ID: p.ID, Epoch: old, BaseSequence: 1}}, "late")
	wantCode(t, "a late batch", produceInTransaction(c, 12, p, topic, late), protocol.ErrInvalidProducerEpoch)
	marker := ask[*kmsg.WriteTxnMarkersResponse](c, 2, &kmsg.WriteTxnMarkersRequest{Markers: []kmsg.WriteTxnMarkersRequestMarker{{
		ProducerID: p.ID, ProducerEpoch: p.Epoch, CoordinatorEpoch: 100, TransactionVersion: 2,
		Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: topic, Partitions: []int32{0}}},
	}}})
	wantCode(t, "a late marker", marker.Markers[0].Topics[0].Partitions[0].ErrorCode, protocol.ErrInvalidProducerEpoch)
	p.Commit()
	txntest.MustHaveCommitted(w, topic, "first", "second")
}

func TestBatchAfterItsTransactionIsRefused(t *testing.T) {
	t.Parallel()
	c, w, topic, p := transactional(t, sharedNode(t), txntest.V1)
	p.Send(topic, 0, "a")
	p.Commit()
	// EndTxn responds before the marker is written. Until then, the old protocol adds a batch to the transaction.
	p.AwaitState("CompleteCommit")
	_, err := p.TryProduce(topic, 0, "late")
	wantError(t, "a late batch", err, protocol.ErrTransactionAbortable)
	txntest.MustHaveCommitted(w, topic, "a")
	wantOffsets(c, topic, 0, 2)
}

func TestCommitAfterTheTimeoutIsFenced(t *testing.T) {
	t.Parallel()
	skipOnKafka(t) // which responds with INVALID_TXN_STATE
	_, w, topic, p := transactional(t, sharedNode(t), txntest.V2)
	p.Init(time.Second).Send(topic, 0, "a")
	p.AwaitState("CompleteAbort")
	wantError(t, "the commit", p.TryEnd(true), protocol.ErrProducerFenced)
	txntest.MustHaveCommitted(w, topic)
}

func TestEmptyAbortRightAfterACommitDoesNotFence(t *testing.T) {
	t.Parallel()
	_, w, topic, p := transactional(t, sharedNode(t), txntest.V2)
	var want []string
	for i := range 20 {
		want = append(want, fmt.Sprint(i))
		p.Send(topic, 0, want[i])
		p.Commit()
		p.Abort()
	}
	txntest.MustHaveCommitted(w, topic, want...)
}

func TestTransactionalOffsetsAreAcceptedDuringARebalance(t *testing.T) {
	t.Parallel()
	n := sharedNode(t)
	c, w, topic, p := transactional(t, n, txntest.V2)
	group := unique(t, "group")
	m := newMember(t, n, group)
	m.sendJoin()
	joined := m.joined()
	awaitState(c, group, "CompletingRebalance")
	commit := func(generation int32) int16 {
		return ask[*kmsg.TxnOffsetCommitResponse](c, 5, &kmsg.TxnOffsetCommitRequest{
			TransactionalID: p.TransactionalID, ProducerID: p.ID, ProducerEpoch: p.Epoch, Group: group, MemberID: joined.MemberID, Generation: generation,
			Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: topic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 7, LeaderEpoch: -1}}}},
		}).Topics[0].Partitions[0].ErrorCode
	}
	wantCode(t, "another generation", commit(joined.Generation+1), protocol.ErrIllegalGeneration)
	wantCode(t, "the member's generation", commit(joined.Generation), protocol.None)
	wantCommitted(c, group, topic, -1, -1)
	p.Commit()
	w.Await("the offset", func() bool { return w.Committed(group) == 7 })
}

func TestTransactionWithOldTimestampsSurvivesProducerExpiry(t *testing.T) {
	t.Parallel()
	n := ownNode(t, smallStateTopic, "producer.id.expiration.ms=60000", "producer.id.expiration.check.interval.ms=50")
	c, w, topic, p := transactional(t, n, txntest.V2)
	p.Init(time.Second)
	old := requests.Batch(batch.Options{Transactional: true, Producer: &batch.Producer{ID: p.ID, Epoch: p.Epoch}},
		batch.Record{Timestamp: now() - 24*time.Hour.Milliseconds(), Value: []byte("old")})
	wantCode(t, "produce", produceInTransaction(c, 12, p, topic, old), protocol.None)
	p.AwaitState("CompleteAbort")
	restart(n, syscall.SIGKILL)
	c = dial(t, n.Address)
	txntest.MustHaveCommitted(w, topic)
	wantOffsets(c, topic, 0, 2)
	described := ask[*kmsg.DescribeProducersResponse](c, 0, &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: topic, Partitions: []int32{0}}}})
	if got := described.Topics[0].Partitions[0].ActiveProducers; len(got) != 1 || got[0].CoordinatorEpoch < 0 {
		t.Errorf("the partition has the producers %+v, want the one with its marker", got)
	}
	p.Init(time.Minute).Send(topic, 0, "new")
	p.Commit()
	txntest.MustHaveCommitted(w, topic, "new")
}

func listTransactions(w *harness.World, broker int32) (states map[string]string, err error) {
	resp := harness.AskAt[*kmsg.ListTransactionsResponse](w, broker, kmsg.NewPtrListTransactionsRequest())
	if resp.ErrorCode != 0 {
		return nil, protocol.Error(resp.ErrorCode)
	}
	states = make(map[string]string)
	for _, s := range resp.TransactionStates {
		states[s.TransactionalID] = s.TransactionState
	}
	return states, nil
}

func TestUnwritableStateTopicUsesNoEpochsAndKeepsNoIDs(t *testing.T) {
	t.Parallel()
	cluster := harness.StartCluster(t, 3, smallStateTopic, "transaction.state.log.min.isr=3", "transaction.state.log.replication.factor=3",
		"transactional.id.expiration.ms=2000", "transaction.remove.expired.transaction.cleanup.interval.ms=100")
	w := harness.NewWorld(t, cluster)
	txntest.Start(w, "idle", txntest.V2)
	w.Create("t", 1)
	p := txntest.Start(w, "open", txntest.V2)
	p.Send("t", 0, "a") // an open transaction does not expire
	coordinator, epoch := p.Coordinator(), p.Epoch
	away := cluster.Others(coordinator)[0]
	cluster.Node(away).Stop()
	w.AwaitISR(protocol.TransactionStateTopic, cluster.Others(away)...)
	c := dial(t, cluster.Node(coordinator).Address)
	for range 100 {
		for _, id := range []string{"open", "new"} {
			req := &kmsg.InitProducerIDRequest{TransactionalID: &id, TransactionTimeoutMillis: 60_000, ProducerID: -1, ProducerEpoch: -1}
			wantCode(t, id, ask[*kmsg.InitProducerIDResponse](c, 4, req).ErrorCode, protocol.ErrCoordinatorNotAvailable, protocol.ErrCoordinatorLoadInProgress)
		}
	}
	if states, err := listTransactions(w, coordinator); err != nil || states["open"] != "Ongoing" || states["new"] != "" {
		t.Errorf("the coordinator lists %v, %v", states, err)
	}
	cluster.Node(away).Restart()
	if p.Init(time.Minute); p.Epoch != epoch+2 {
		t.Errorf("epoch %d, want %d: one to fence and one to use", p.Epoch, epoch+2)
	}
	w.Await("all IDs to expire", func() bool {
		states, err := listTransactions(w, p.Coordinator())
		return err == nil && len(states) == 0
	})
}

func TestDecisionsCompleteWhileTheCoordinatorMoves(t *testing.T) {
	t.Parallel()
	cluster := harness.StartCluster(t, 3, smallStateTopic, "transaction.state.log.min.isr=2", "transaction.state.log.replication.factor=3")
	w := harness.NewWorld(t, cluster)
	w.Create("t", 3)
	var producers []*txntest.Producer
	for i := range 10 {
		producers = append(producers, txntest.Start(w, fmt.Sprint("p", i), txntest.Protocols[i%2]))
	}
	var want []string
	for round := range int32(4) {
		for i, p := range producers {
			want = append(want, fmt.Sprint(round, p.TransactionalID))
			p.Send("t", int32(i%3), want[len(want)-1])
		}
		first := producers[0].Coordinator()%3 + 1
		w.Move(protocol.TransactionStateTopic, append([]int32{first}, cluster.Others(first)...))
		for i, p := range producers {
			if p.Commit(); i == 4 {
				harness.Ask[*kmsg.ElectLeadersResponse](w, &kmsg.ElectLeadersRequest{TimeoutMillis: 10_000})
			}
		}
		w.Await("the coordinator to move", func() bool {
			harness.Ask[*kmsg.ElectLeadersResponse](w, &kmsg.ElectLeadersRequest{TimeoutMillis: 10_000})
			return producers[0].Coordinator() == first
		})
	}
	for _, p := range producers {
		p.AwaitState("CompleteCommit")
	}
	if got := txntest.Committed(w, "t"); !slices.Equal(slices.Sorted(slices.Values(got)), want) {
		t.Errorf("committed %q, want %q", got, want)
	}
}

func TestDeletedTopicDoesNotHoldUpItsTransaction(t *testing.T) {
	t.Parallel()
	c, w, topic, p := transactional(t, sharedNode(t), txntest.V2)
	deleted := createTopic(c)
	p.Send(topic, 0, "a")
	p.Send(deleted, 0, "b")
	deleteTopic(c, deleted)
	p.Commit()
	p.AwaitState("CompleteCommit")
	txntest.MustHaveCommitted(w, topic, "a")
}

func TestTransactionEndsDespiteATinyMaxMessageBytes(t *testing.T) {
	t.Parallel()
	skipOnKafka(t)
	_, w, topic, p := transactional(t, ownNode(t, smallStateTopic, "offsets.topic.num.partitions=1"), txntest.V2)
	p.Send(topic, 0, "a")
	p.SendOffset("g", topic, 1)
	for _, name := range []string{topic, protocol.TransactionStateTopic, protocol.OffsetsTopic} {
		w.SetTopicConfigs(name, "max.message.bytes=10")
	}
	w.Await("the limit", func() bool {
		_, err := p.TryProduce(topic, 0, "a")
		return errors.Is(err, protocol.ErrMessageTooLarge)
	})
	p.Commit()
	p.AwaitState("CompleteCommit")
	if got := w.Committed("g"); got != 1 || len(txntest.Committed(w, topic)) == 0 {
		t.Errorf("the group has offset %d, want 1 and the records", got)
	}
}

func TestTransactionsSurviveAFullDisk(t *testing.T) {
	t.Parallel()
	skipOnKafka(t)
	n := configure(t, smallStateTopic)
	n.MountVolume(20 << 20)
	n.Format()
	n.Restart()
	c, w, topic, p := transactional(t, n, txntest.V2)
	p.Send(topic, 0, "before")
	free := n.Fill(0)
	// The last pages of the logs still have room, which another ID uses up.
	other := unique(t, "other")
	w.Await("a full state topic", func() bool {
		req := &kmsg.InitProducerIDRequest{TransactionalID: &other, TransactionTimeoutMillis: 1000, ProducerID: -1, ProducerEpoch: -1}
		return ask[*kmsg.InitProducerIDResponse](c, 4, req).ErrorCode != 0
	})
	if code := endTxn(c, p, p.Epoch, true).ErrorCode; code != 0 && !txntest.Retriable(code) {
		t.Errorf("the commit gets %v, which producers do not retry", protocol.Error(code))
	}
	free()
	p.Commit()
	p.Send(topic, 0, "after")
	p.Commit()
	txntest.MustHaveCommitted(w, topic, "before", "after")
}
