//go:build integration

package regressions

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/grouptest"
	"github.com/klamm/klamm/integration/internal/txntest"
	"github.com/klamm/klamm/protocol"
)

// The faults of groups_test.go, for groups whose assignment the coordinator computes.

// groupWorld starts a node with the topics t and u, of two partitions each.
func groupWorld(t *testing.T, settings ...string) (*harness.Node, *harness.World) {
	t.Helper()
	n := ownNode(t, grouptest.Settings(append([]string{
		"offsets.topic.num.partitions=1", "share.coordinator.state.topic.num.partitions=1", "transaction.state.log.num.partitions=1",
	}, settings...)...)...)
	w := n.World()
	for _, topic := range []string{"t", "u"} {
		w.CreateOn(topic, []int32{1}, []int32{1})
		w.AwaitISR(topic, 1)
	}
	return n, w
}

// consumer returns the only member of a stable consumer group, which subscribes to t.
func consumer(w *harness.World, group string) *grouptest.Member {
	w.T.Helper()
	m := grouptest.Join(w, grouptest.Consumer, group, "a", "t")
	grouptest.Settle(2, m)
	return m
}

// B036: the committed leader epoch was lost, also at a restart.
func TestMembersLeaderEpochSurvivesARestart(t *testing.T) {
	t.Parallel()
	n, w := groupWorld(t)
	m := consumer(w, "g")
	_, err := grouptest.Ask(w, "g", &kmsg.OffsetCommitRequest{Group: "g", MemberID: m.ID, Generation: m.Epoch, Topics: []kmsg.OffsetCommitRequestTopic{{
		Topic: "t", TopicID: w.TopicID("t"), Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 5, LeaderEpoch: 3}},
	}}}, func(r *kmsg.OffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
	wantError(t, "the commit", err, protocol.None)
	for _, when := range []string{"before", "after"} {
		resp, err := grouptest.Ask(w, "g", &kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{{Group: "g", MemberID: &m.ID, MemberEpoch: m.Epoch}}},
			func(r *kmsg.OffsetFetchResponse) int16 { return r.Groups[0].ErrorCode })
		if topics := resp.Groups[0].Topics; err != nil || len(topics) != 1 || topics[0].Partitions[0].LeaderEpoch != 3 {
			t.Errorf("%s the restart, OffsetFetch returns %+v, %v; want leader epoch 3", when, topics, err)
		}
		restart(n, syscall.SIGKILL)
	}
}

// B108: offsets outlived their topic.
func TestMembersOffsetsGoWithTheirTopic(t *testing.T) {
	t.Parallel()
	n, w := groupWorld(t)
	m := consumer(w, "g")
	m.Commit("t", 5)
	harness.Ask[*kmsg.DeleteTopicsResponse](w, &kmsg.DeleteTopicsRequest{TimeoutMillis: 30_000, Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: new("t")}}})
	w.Await("the offset to go", func() bool { return w.Committed("g") == -1 })
	grouptest.Settle(0, m)
	w.CreateOn("t", []int32{1})
	grouptest.Settle(1, m)
	restart(n, syscall.SIGKILL)
	if got := w.Committed("g"); got != -1 {
		t.Errorf("the new topic has offset %d after a restart", got)
	}
}

// B110: a deleted group came back after a restart.
func TestDeletedGroupsOfEveryTypeStayDeleted(t *testing.T) {
	t.Parallel()
	n, w := groupWorld(t)
	for _, groupType := range grouptest.Types {
		group := string(groupType)
		m := grouptest.Join(w, groupType, group, "a", "t")
		w.Await("an assignment", func() bool { m.Heartbeat(); return m.Assigned.Count() > 0 })
		if groupType != grouptest.Share {
			m.Commit("t", 5)
		}
		wantError(t, "deleting "+group+" with a member", grouptest.TryDelete(w, group), protocol.ErrNonEmptyGroup)
		m.Leave()
		grouptest.Delete(w, group)
	}
	restart(n, syscall.SIGKILL)
	for _, groupType := range grouptest.Types {
		group := string(groupType)
		_, err := grouptest.TryDescribe(w, groupType, group)
		wantError(t, "describing "+group, err, protocol.ErrGroupIDNotFound)
		wantError(t, "deleting "+group+" again", grouptest.TryDelete(w, group), protocol.ErrGroupIDNotFound)
		if got := w.Committed(group); got != -1 {
			t.Errorf("%s has offset %d", group, got)
		}
	}
	if listed := harness.Ask[*kmsg.ListGroupsResponse](w, &kmsg.ListGroupsRequest{}).Groups; len(listed) > 0 {
		t.Errorf("ListGroups returns %+v", listed)
	}
}

// B111: OffsetDelete ignored live subscriptions, and judged topics by their offsets.
func TestOffsetDeleteRespectsEveryKindOfSubscription(t *testing.T) {
	t.Parallel()
	_, w := groupWorld(t)
	byRegex := grouptest.New(w, grouptest.Consumer, "regex", "a")
	byRegex.Regex = "t"
	grouptest.Settle(2, byRegex)
	byTopology := grouptest.Join(w, grouptest.Streams, "topology", "a", "t")
	grouptest.Settle(4, byTopology)
	for _, m := range []*grouptest.Member{consumer(w, "name"), byRegex, byTopology} {
		m.Commit("t", 1)
		m.Commit("u", 2)
		for topic, want := range map[string]protocol.Error{"t": protocol.ErrGroupSubscribedToTopic, "u": protocol.None, "missing": protocol.ErrUnknownTopicOrPartition} {
			_, err := grouptest.Ask(w, m.Group, &kmsg.OffsetDeleteRequest{Group: m.Group, Topics: []kmsg.OffsetDeleteRequestTopic{
				{Topic: topic, Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{}}},
			}}, func(r *kmsg.OffsetDeleteResponse) int16 {
				if r.ErrorCode != 0 {
					return r.ErrorCode
				}
				return r.Topics[0].Partitions[0].ErrorCode
			})
			wantError(t, fmt.Sprintf("deleting the offset of %s in group %s", topic, m.Group), err, want)
		}
		if got := w.Committed(m.Group); got != 1 {
			t.Errorf("group %s has offset %d, want that of t", m.Group, got)
		}
	}
}

// B114: concurrent joins exceeded the maximum size.
func TestConcurrentHeartbeatsRespectTheMaximumSize(t *testing.T) {
	t.Parallel()
	n, w := groupWorld(t, "group.consumer.max.size=3", "group.share.max.size=3", "group.streams.max.size=3")
	for _, groupType := range grouptest.Types {
		results := make([]error, 10)
		var joins sync.WaitGroup
		for i := range results {
			m := grouptest.New(n.World(), groupType, string(groupType), fmt.Sprint(i), "t")
			joins.Go(func() { results[i] = m.TryHeartbeat() })
		}
		joins.Wait()
		others := slices.DeleteFunc(results, func(err error) bool { return errors.Is(err, protocol.ErrGroupMaxSizeReached) })
		members := grouptest.Describe(w, groupType, string(groupType)).Members
		if len(others) != 3 || errors.Join(others...) != nil || len(members) != 3 {
			t.Errorf("the %s group has the members %v, and the results other than GROUP_MAX_SIZE_REACHED are %v", groupType, members, others)
		}
	}
}

// B116, B117: members that vanished during a rebalance blocked their group.
func TestSilentMembersExpireDuringReconciliation(t *testing.T) {
	t.Parallel()
	for _, groupType := range grouptest.Types {
		t.Run(string(groupType), func(t *testing.T) {
			t.Parallel()
			_, w := groupWorld(t, fmt.Sprintf("group.%s.session.timeout.ms=1000", groupType))
			for _, id := range []string{"a", "b", "c"} {
				grouptest.Join(w, groupType, "g", id, "t")
			}
			w.Await("the group to be empty", func() bool {
				d := grouptest.Describe(w, groupType, "g")
				return d.State == "Empty" && len(d.Members) == 0
			})
		})
	}
}

// B119: a static member could not change its rebalance timeout. With the old one, the
// member would keep its partitions for longer than the test waits.
func TestReturningStaticMemberChangesItsRebalanceTimeout(t *testing.T) {
	t.Parallel()
	_, w := groupWorld(t, "group.consumer.max.session.timeout.ms=600000", "group.consumer.session.timeout.ms=600000")
	var static *grouptest.Member
	for i, timeout := range []time.Duration{time.Hour, 300 * time.Millisecond} {
		if static != nil {
			static.Suspend()
		}
		static = grouptest.New(w, grouptest.Consumer, "g", fmt.Sprint("static-", i), "t")
		static.InstanceID, static.RebalanceTimeout = "instance", timeout
		grouptest.Settle(2, static)
	}
	other := grouptest.Join(w, grouptest.Consumer, "g", "other", "t")
	static.Heartbeat() // It is told to revoke a partition, and never confirms that.
	grouptest.Settle(2, other)
}

// B120: offsets expired during a rebalance.
func TestOffsetsDoNotExpireDuringReconciliation(t *testing.T) {
	t.Parallel()
	harness.Soak(t) // The shortest retention is a minute.
	_, w := groupWorld(t, "offsets.retention.minutes=1", "offsets.retention.check.interval.ms=100",
		"group.consumer.max.session.timeout.ms=600000", "group.consumer.session.timeout.ms=600000")
	consumer(w, "busy").Commit("t", 5)
	grouptest.Join(w, grouptest.Consumer, "busy", "b", "t")
	w.Commit("idle", "t", 5)
	w.Await("the later offset of a group without members to expire", func() bool { return w.Committed("idle") == -1 })
	if state, offset := grouptest.Describe(w, grouptest.Consumer, "busy").State, w.Committed("busy"); state != "Reconciling" || offset != 5 {
		t.Errorf("the group is %s with offset %d, want Reconciling with offset 5", state, offset)
	}
}

// B122: a load never ended when compaction had left a gap before the log end.
func TestConsumerGroupLoadsFromACompactedLog(t *testing.T) {
	t.Parallel()
	n, w := groupWorld(t, "log.cleaner.backoff.ms=50")
	m := consumer(w, "g")
	for offset := range int64(20) {
		m.Commit("t", offset)
	}
	consumer(w, "deleted").Leave()
	grouptest.Delete(w, "deleted") // The log ends with tombstones.
	w.SetTopicConfigs(protocol.OffsetsTopic, harness.EagerCompaction...)
	end := w.Ends(protocol.OffsetsTopic)[0]
	w.Await("the compaction", func() bool { return n.FirstDirtyOffset(protocol.OffsetsTopic) >= end })
	epoch := m.Epoch
	restart(n, syscall.SIGTERM)
	if m.Heartbeat(); m.Epoch != epoch || w.Committed("g") != 19 {
		t.Errorf("the member has epoch %d and offset %d, want %d and 19", m.Epoch, w.Committed("g"), epoch)
	}
}

// B123: the generation rose with every request.
func TestEpochRisesOncePerChange(t *testing.T) {
	t.Parallel()
	_, w := groupWorld(t)
	a := consumer(w, "g")
	first := a.Epoch
	b := grouptest.Join(w, grouptest.Consumer, "g", "b", "t")
	for range 3 {
		grouptest.Settle(2, a, b)
	}
	if a.Epoch != first+1 {
		t.Errorf("one join moved the epoch from %d to %d", first, a.Epoch)
	}
}

// B126, B140: commits around a rebalance got errors that clients do not expect.
func TestCommitsDuringReconciliation(t *testing.T) {
	t.Parallel()
	_, w := groupWorld(t)
	a := consumer(w, "g")
	stale := *a
	b := grouptest.Join(w, grouptest.Consumer, "g", "b", "t")
	a.Heartbeat()
	wantError(t, "a commit before the revocation", a.TryCommit("t", 1), protocol.None)
	p := txntest.Start(w, "transactional", txntest.V2)
	transactional := func(m *grouptest.Member) error {
		_, err := grouptest.Ask(w, "g", &kmsg.TxnOffsetCommitRequest{
			TransactionalID: p.TransactionalID, ProducerID: p.ID, ProducerEpoch: p.Epoch, Group: "g", MemberID: m.ID, Generation: m.Epoch,
			Topics: []kmsg.TxnOffsetCommitRequestTopic{{
				Topic: "t", TopicID: w.TopicID("t"), Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 2}},
			}},
		}, func(r *kmsg.TxnOffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
		return err
	}
	wantError(t, "a transactional commit before the revocation", transactional(a), protocol.None)
	p.Commit()

	a.Topics = []string{"u"}
	grouptest.Settle(4, a, b)
	wantError(t, "a commit for a partition of another member at an old epoch", stale.TryCommit("t", 3), protocol.ErrStaleMemberEpoch)
	wantError(t, "the same in a transaction", transactional(&stale), protocol.ErrStaleMemberEpoch)
	stale.ID = "unknown"
	wantError(t, "a commit of an unknown member", stale.TryCommit("t", 3), protocol.ErrUnknownMemberID)
	if got := w.Committed("g"); got != 2 {
		t.Errorf("the group has offset %d, want 2", got)
	}
}

// B113, B125: a broker that had lost a group still listed it, or returned an error that
// clients do not retry.
func TestOnlyTheCoordinatorServesAMovedGroup(t *testing.T) {
	t.Parallel()
	w := harness.NewWorld(t, harness.StartLed(t, 2, grouptest.Settings("offsets.topic.num.partitions=1", "offsets.topic.replication.factor=2")...))
	w.CreateOn("t", []int32{1}, []int32{1})
	m := consumer(w, "g")
	for range 3 {
		from := grouptest.Coordinator(w, "g")
		w.Move(protocol.OffsetsTopic, []int32{3 - from})
		w.AwaitISR(protocol.OffsetsTopic, 3-from)
		m.Heartbeat()
		w.Await("the old coordinator to give up the group", func() bool {
			fetch := &kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{{Group: "g", MemberID: &m.ID, MemberEpoch: m.Epoch}}}
			code := ask[*kmsg.OffsetFetchResponse](dial(t, w.Node(from).Address), 9, fetch).Groups[0].ErrorCode
			wantCode(t, "OffsetFetch", code, protocol.None, protocol.ErrNotCoordinator)
			return code != 0
		})
		for id, want := range map[int32]int{from: 0, 3 - from: 1} {
			if listed := harness.AskAt[*kmsg.ListGroupsResponse](w, id, &kmsg.ListGroupsRequest{}).Groups; len(listed) != want {
				t.Errorf("after the move from broker %d, broker %d lists %+v", from, id, listed)
			}
		}
	}
}

// B191, B194: static members were counted twice, and a dump hid the keys of tombstones.
func TestConsumerGroupInMetricsAndDump(t *testing.T) {
	t.Parallel()
	skipOnKafka(t)
	n, w := groupWorld(t, harness.WithMetrics)
	const group = "observed"
	var members []*grouptest.Member
	for i, instance := range []string{"first", "second", ""} {
		members = append(members, grouptest.New(w, grouptest.Consumer, group, fmt.Sprint(i), "t"))
		members[i].InstanceID = instance
	}
	grouptest.Settle(2, members...)
	if got := metric(n, `klamm_group_members{group="`+group+`"}`); got != 3 {
		t.Errorf("the metric counts %v members, want 3", got)
	}
	for _, m := range members {
		m.Leave()
	}
	grouptest.Delete(w, group)
	n.Stop()
	tombstones := 0
	for line := range strings.Lines(harness.MustRun(t, "log", "dump", "--records", n.Data(protocol.OffsetsTopic+"-0", "00000000000000000000.log"))) {
		if strings.Contains(line, "valueSize: -1") {
			if tombstones++; !strings.Contains(line, group) {
				t.Errorf("a tombstone does not name the group: %s", line)
			}
		}
	}
	if tombstones < 3*len(members) {
		t.Errorf("the dump has %d tombstones, want three for each member and more for the group", tombstones)
	}
}
