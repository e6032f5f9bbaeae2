//go:build integration

package upgrade

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/klamm/klamm/integration/harness"
)

// Kafka writes generated histories of groups: commits, transactions, deletions and
// members of both protocols. klamm then serves the same offsets from its directory.
func TestMixedOffsetsOfKafkasGroupHistories(t *testing.T) {
	harness.Soak(t)
	n := harness.Configured(t, harness.Kafka,
		"offsets.topic.num.partitions=2", "transaction.state.log.num.partitions=1", "group.initial.rebalance.delay.ms=0")
	n.Format()
	n.Restart()
	// These versions keep the producer epoch and need no second JoinGroup.
	versions := kversion.Stable()
	for _, key := range []kmsg.Key{kmsg.TxnOffsetCommit, kmsg.EndTxn, kmsg.JoinGroup} {
		versions.SetMaxKeyVersion(key.Int16(), 3)
	}
	w := n.World(kgo.MaxVersions(versions))
	w.CreateOn("t", []int32{1})
	w.AwaitISR("t", 1)

	rng, want := rand.New(rand.NewPCG(1, 1)), make(map[string]int64)
	for i := range 30 {
		h := groupHistory{World: w, group: fmt.Sprint("group-", i)}
		h.commit()
		steps := []func(){
			h.commit, h.classicMember, h.consumerMember, h.consumerMember,
			func() { h.transaction(true, func() {}) },
			func() { h.transaction(false, func() {}) },
			func() { h.transaction(true, h.commit) },
			func() {
				harness.Ask[*kmsg.DeleteGroupsResponse](w, &kmsg.DeleteGroupsRequest{Groups: []string{h.group}})
			},
		}
		for range 4 {
			steps[rng.IntN(len(steps))]()
		}
		want[h.group] = w.Committed(h.group)
	}
	n.Stop()
	n.Become(harness.Klamm)
	n.Restart()
	w = n.World()
	for group, offset := range want {
		if got := w.Committed(group); got != offset {
			t.Errorf("%s has offset %d; Kafka had %d", group, got, offset)
		}
	}
}

// groupHistory takes the steps of one group. Each commit has a new offset.
type groupHistory struct {
	*harness.World
	group  string
	offset int64
}

// succeed repeats a request until its response has no error code.
func succeed[R kmsg.Response](h *groupHistory, req kmsg.Request, code func(R) int16) (resp R) {
	h.T.Helper()
	h.Await(kmsg.NameForKey(req.Key())+" to succeed", func() bool {
		resp = harness.AskAt[R](h.World, 1, req)
		return code(resp) == 0
	})
	return resp
}

func (h *groupHistory) commit() {
	h.offset++
	h.Commit(h.group, "t", h.offset)
}

func (h *groupHistory) classicMember() {
	subscription := kmsg.ConsumerMemberMetadata{Topics: []string{"t"}}
	joined := succeed(h, &kmsg.JoinGroupRequest{
		Group: h.group, SessionTimeoutMillis: 30_000, RebalanceTimeoutMillis: 30_000, ProtocolType: "consumer",
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription.AppendTo(nil)}},
	}, func(r *kmsg.JoinGroupResponse) int16 { return r.ErrorCode })
	succeed(h, &kmsg.LeaveGroupRequest{Group: h.group, Members: []kmsg.LeaveGroupRequestMember{{MemberID: joined.MemberID}}},
		func(r *kmsg.LeaveGroupResponse) int16 { return r.ErrorCode })
}

func (h *groupHistory) consumerMember() {
	const join, leave = 0, -1
	for _, epoch := range []int32{join, leave} {
		succeed(h, &kmsg.ConsumerGroupHeartbeatRequest{
			Group: h.group, MemberID: "member", MemberEpoch: epoch, RebalanceTimeoutMillis: 30_000,
			SubscribedTopicNames: []string{"t"}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
		}, func(r *kmsg.ConsumerGroupHeartbeatResponse) int16 { return r.ErrorCode })
	}
}

// transaction commits an offset in a transaction, and returns once its marker is written.
func (h *groupHistory) transaction(commit bool, beforeEnd func()) {
	const id = "transactional"
	succeed(h, &kmsg.FindCoordinatorRequest{CoordinatorType: 1, CoordinatorKeys: []string{id}},
		func(r *kmsg.FindCoordinatorResponse) int16 { return r.Coordinators[0].ErrorCode })
	initProducer := func() *kmsg.InitProducerIDResponse {
		return succeed(h, &kmsg.InitProducerIDRequest{TransactionalID: new(id), TransactionTimeoutMillis: 60_000, ProducerID: -1, ProducerEpoch: -1},
			func(r *kmsg.InitProducerIDResponse) int16 { return r.ErrorCode })
	}
	p := initProducer()
	succeed(h, &kmsg.AddOffsetsToTxnRequest{TransactionalID: id, ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch, Group: h.group},
		func(r *kmsg.AddOffsetsToTxnResponse) int16 { return r.ErrorCode })
	h.offset++
	succeed(h, &kmsg.TxnOffsetCommitRequest{
		TransactionalID: id, ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch, Group: h.group, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: h.offset}}}},
	}, func(r *kmsg.TxnOffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
	beforeEnd()
	succeed(h, &kmsg.EndTxnRequest{TransactionalID: id, ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch, Commit: commit},
		func(r *kmsg.EndTxnResponse) int16 { return r.ErrorCode })
	initProducer() // fails until the transaction is complete
}
