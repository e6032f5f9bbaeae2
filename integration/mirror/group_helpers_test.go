//go:build integration

package mirror

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
	"github.com/klamm/klamm/integration/internal/grouptest"
	"github.com/klamm/klamm/integration/internal/mirrortest"
	"github.com/klamm/klamm/integration/internal/requests"
)

// groupKind lets one test cover consumer groups and share groups. Its functions use the first partition of orders.
type groupKind struct {
	grouptest.Type
	// set moves a group that has no members.
	set func(w *harness.World, group string, offset int64)
	// consume advances a group as its application does, and leaves the group.
	consume func(w *harness.World, group string, until int64)
	// position returns -1 if the group has none.
	position func(w *harness.World, group string) int64
}

var (
	consumerGroup = groupKind{Type: grouptest.Consumer, set: commitOffset, consume: commitAsMember, position: committedOffset}
	shareGroup    = groupKind{Type: grouptest.Share, set: setShareStart, consume: acceptUntil, position: shareStart}
)

// forEachGroupKind runs parallel subtests.
func forEachGroupKind(t *testing.T, test func(t *testing.T, kind groupKind)) {
	for _, kind := range []groupKind{consumerGroup, shareGroup} {
		t.Run(string(kind.Type), func(t *testing.T) {
			t.Parallel()
			test(t, kind)
		})
	}
}

// mirrorBilling is mirrorAll with a new topic orders, which has 1,000 records. The group billing is at offset 100.
func (k groupKind) mirrorBilling(m *mirrortest.Mirror, otherTopics ...string) {
	m.Target.T.Helper()
	createWithRecords(m.Source.World, "orders", 1000)
	k.set(m.Source.World, "billing", 100)
	mirrorAll(m, append(otherTopics, "orders")...)
	k.await(m, "billing", 100)
}

// await waits for a group's position on the target.
func (k groupKind) await(m *mirrortest.Mirror, group string, want int64) {
	m.Target.T.Helper()
	m.Await(fmt.Sprintf("%s group %s at offset %d", k.Type, group, want), func() bool { return k.position(m.Target, group) == want })
}

func (k groupKind) mustBeAt(w *harness.World, group string, want int64) {
	w.T.Helper()
	check.Equal(w.T, "the position of "+group, k.position(w, group), want)
}

func joinOrders(w *harness.World, kind grouptest.Type, group string) *grouptest.Member {
	w.T.Helper()
	member := grouptest.Join(w, kind, group, "member", "orders")
	grouptest.Settle(1, member)
	return member
}

func commitOffset(w *harness.World, group string, offset int64) {
	w.T.Helper()
	w.Commit(group, "orders", offset)
}

func commitAsMember(w *harness.World, group string, offset int64) {
	w.T.Helper()
	member := joinOrders(w, grouptest.Consumer, group)
	member.Commit("orders", offset)
	member.Leave()
}

func committedOffset(w *harness.World, group string) int64 {
	w.T.Helper()
	return w.CommittedFor(group, "orders")
}

func setShareStart(w *harness.World, group string, offset int64) {
	w.T.Helper()
	req := &kmsg.AlterShareGroupOffsetsRequest{GroupID: group, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{
		Topic: "orders", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: offset}},
	}}}
	w.Await("the new start offset of "+group, func() bool {
		resp, err := grouptest.Ask(w, group, req, func(r *kmsg.AlterShareGroupOffsetsResponse) int16 { return r.ErrorCode })
		check.NoError(w.T, err)
		return resp.Topics[0].Partitions[0].ErrorCode == 0
	})
}

// acceptUntil accepts the records below an offset, and releases the others that it has acquired.
func acceptUntil(w *harness.World, group string, until int64) {
	w.T.Helper()
	member := joinOrders(w, grouptest.Share, group)
	for next := int64(0); next < until; {
		offsets := slices.Sorted(maps.Keys(member.Acquire("orders")))
		types := slices.Repeat([]grouptest.AcknowledgeType{grouptest.Release}, len(offsets))
		for i, offset := range offsets {
			if offset < until {
				types[i] = grouptest.Accept
			}
		}
		member.Acknowledge("orders", offsets[0], types...)
		next = slices.Max(offsets) + 1
	}
	member.Leave()
	w.Await("the start offset of "+group, func() bool { return shareStart(w, group) == until })
}

func shareStart(w *harness.World, group string) (offset int64) {
	w.T.Helper()
	req := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{
		GroupID: group, Topics: []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{{Topic: "orders", Partitions: []int32{0}}},
	}}}
	w.Await("the start offset of "+group, func() bool {
		resp, err := grouptest.Ask(w, group, req, func(r *kmsg.DescribeShareGroupOffsetsResponse) int16 { return r.Groups[0].ErrorCode })
		check.NoError(w.T, err)
		p := resp.Groups[0].Topics[0].Partitions[0]
		offset = p.StartOffset
		return p.ErrorCode == 0
	})
	return offset
}

// mustAcquireFrom checks the first record of orders that a new member of a share group gets.
func mustAcquireFrom(w *harness.World, group string, want int64) {
	w.T.Helper()
	acquired := joinOrders(w, grouptest.Share, group).Acquire("orders")
	check.Equal(w.T, "the first offset that "+group+" acquires", slices.Sorted(maps.Keys(acquired))[0], want)
}

func awaitGroupConfig(m *mirrortest.Mirror, group, key, want string) {
	m.Target.T.Helper()
	req := requests.DescribeConfigs(kmsg.ConfigResourceTypeGroupConfig, group, key)
	m.Await(key+"="+want+" for "+group, func() bool {
		configs := harness.Ask[*kmsg.DescribeConfigsResponse](m.Target, req).Resources[0].Configs
		return len(configs) == 1 && *configs[0].Value == want
	})
}
