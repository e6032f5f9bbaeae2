//go:build integration

package security

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// transactionCases use a producer that does not exist, so no case depends on an earlier one.
func transactionCases() []apiCase {
	const producer = 1 << 40
	producing := func(t target) kmsg.Request {
		req := produce(t, batch.Options{Transactional: true, Producer: &batch.Producer{ID: producer}})
		req.TransactionID = &t.name
		return req
	}
	adding := func(t target) kmsg.Request {
		return &kmsg.AddPartitionsToTxnRequest{
			TransactionalID: t.name, ProducerID: producer, Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: t.name, Partitions: []int32{0}}},
			Transactions: []kmsg.AddPartitionsToTxnRequestTransaction{{
				TransactionalID: t.name, ProducerID: producer, Topics: []kmsg.AddPartitionsToTxnRequestTransactionTopic{{Topic: t.name, Partitions: []int32{0}}},
			}},
		}
	}
	addingGroup := func(t target) kmsg.Request {
		return &kmsg.AddOffsetsToTxnRequest{TransactionalID: t.name, ProducerID: producer, Group: t.name}
	}
	committing := func(t target) kmsg.Request {
		return &kmsg.TxnOffsetCommitRequest{
			TransactionalID: t.name, ProducerID: producer, Group: t.name, Generation: -1,
			Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: t.name, TopicID: t.id, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{LeaderEpoch: -1}}}},
		}
	}
	marking := func(t target) kmsg.Request {
		return &kmsg.WriteTxnMarkersRequest{Markers: []kmsg.WriteTxnMarkersRequestMarker{
			{ProducerID: producer, Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: t.name, Partitions: []int32{0}}}},
		}}
	}
	return []apiCase{
		{needs: "write transactionalid", variant: "in a transaction", alsoUses: "topic", request: producing},
		{needs: "write topic, write transactionalid", variant: "in a transaction, with the topic", request: producing},
		{needs: "write transactionalid, write topic", to: 3, request: adding},
		{needs: "write transactionalid", variant: "without the topic", alsoUses: "topic", request: adding},
		{needs: "clusteraction cluster", variant: "as a broker", alsoUses: "topic", from: 4, request: adding},
		{needs: "write transactionalid, read group", request: addingGroup},
		{needs: "read group", variant: "without the ID", request: addingGroup},
		{needs: "write transactionalid", request: func(t target) kmsg.Request {
			return &kmsg.EndTxnRequest{TransactionalID: t.name, ProducerID: producer}
		}},
		{needs: "write transactionalid, read group, read topic", request: committing},
		{needs: "write transactionalid, read topic", variant: "without the group", request: committing},
		{needs: "clusteraction cluster", alsoUses: "topic", request: marking},
		{needs: "alter cluster", variant: "as an operator", alsoUses: "topic", request: marking},
		{needs: "describe transactionalid", request: func(t target) kmsg.Request {
			return &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{t.name}}
		}},
		{needs: "describe transactionalid", request: fixed(&kmsg.ListTransactionsRequest{StateFilters: []string{"Ongoing"}, DurationFilterMillis: -1})},
	}
}

// awaitTransactionCoordinator waits until all partitions of __transaction_state are loaded.
func (w *aclNode) awaitTransactionCoordinator() {
	w.Await("a transaction coordinator", func() bool {
		find := &kmsg.FindCoordinatorRequest{CoordinatorType: 1, CoordinatorKeys: []string{"t"}}
		return harness.Ask[*kmsg.FindCoordinatorResponse](w.World, find).Coordinators[0].ErrorCode == 0
	})
	w.Await("its load", func() bool {
		describe := &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{"t"}}
		code := harness.AskAt[*kmsg.DescribeTransactionsResponse](w.World, 1, describe).TransactionStates[0].ErrorCode
		return protocol.Error(code) == protocol.ErrTransactionalIDNotFound
	})
}

func TestRecordedTransactions(t *testing.T) {
	t.Parallel()
	s := &transcript{aclNode: startACLNode(t, nil, "transaction.state.log.num.partitions=1")}
	s.awaitTransactionCoordinator()
	alice, bob := s.connect("alice", false), s.connect("bob", false)
	s.topic("seen")
	s.topic("hidden")
	s.topic("denied")
	s.grant("allow alice write transactionalid pay~", "allow alice write topic seen", "allow alice write topic hidden",
		"allow bob describe transactionalid pay-1", "allow bob describe topic seen", "allow bob clusteraction cluster kafka-cluster")
	for _, id := range []string{"pay-1", "pay-2"} {
		var producer *kmsg.InitProducerIDResponse
		s.Await("a producer", func() bool {
			producer = askOn[*kmsg.InitProducerIDResponse](s.aclNode, alice, &kmsg.InitProducerIDRequest{TransactionalID: &id, TransactionTimeoutMillis: 600_000, ProducerID: -1, ProducerEpoch: -1})
			return producer.ErrorCode == 0
		})
		for _, second := range []string{"denied", "hidden"} {
			resp, err := alice.RequestVersion(s.Within(), &kmsg.AddPartitionsToTxnRequest{
				Version: 3, TransactionalID: id, ProducerID: producer.ProducerID, ProducerEpoch: producer.ProducerEpoch,
				Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "seen", Partitions: []int32{0}}, {Topic: second, Partitions: []int32{0}}},
			})
			s.lines = append(s.lines, "add seen and "+second+": "+describe(resp, err))
		}
	}
	for _, state := range askOn[*kmsg.DescribeTransactionsResponse](s.aclNode, bob, &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{"pay-1", "pay-2"}}).TransactionStates {
		line := "describe " + state.TransactionalID + ": " + protocol.Error(state.ErrorCode).Error()
		for _, topic := range state.Topics {
			line += " " + topic.Topic
		}
		s.lines = append(s.lines, line)
	}
	list := kmsg.NewPtrListTransactionsRequest()
	for _, state := range askOn[*kmsg.ListTransactionsResponse](s.aclNode, bob, list).TransactionStates {
		s.lines = append(s.lines, "list: "+state.TransactionalID)
	}
	compareWithKafka(t, "transactions", s.lines)

	// A leader's question needs ClusterAction, and gives nobody else more.
	protocol.SetTransactionTag(&list.UnknownTags)
	for _, want := range []int{2, 0} {
		if want == 0 {
			s.grant("deny bob clusteraction cluster kafka-cluster", "deny bob describe transactionalid pay-1")
		}
		if got := askOn[*kmsg.ListTransactionsResponse](s.aclNode, bob, list).TransactionStates; len(got) != want && !*record {
			t.Errorf("a tagged request lists %v, want %d transactions", got, want)
		}
	}
}
