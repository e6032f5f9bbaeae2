//go:build integration

package grouptest

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/protocol"
)

// Classic is a consumer that uses the classic protocol, with eager rebalances. It can be
// the only member of a classic group, or any member of a consumer group.
type Classic struct {
	Group, ID, Topic string
	Generation       int32
	Assigned         []int32

	w *harness.World
}

// JoinClassic returns a member that has joined and has its assignment.
func JoinClassic(w *harness.World, group, topic string) *Classic {
	w.T.Helper()
	c := &Classic{w: w, Group: group, Topic: topic, Generation: -1}
	c.Rejoin()
	return c
}

// Rejoin gives up the assignment, and sends JoinGroup and SyncGroup. As the leader, the
// member takes every partition.
func (c *Classic) Rejoin() {
	c.w.T.Helper()
	subscription := kmsg.ConsumerMemberMetadata{Version: 3, Topics: []string{c.Topic}, Generation: c.Generation}
	joined, err := Ask(c.w, c.Group, &kmsg.JoinGroupRequest{
		Group: c.Group, MemberID: c.ID, SessionTimeoutMillis: 300_000, RebalanceTimeoutMillis: 300_000, ProtocolType: "consumer",
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription.AppendTo(nil)}},
	}, func(r *kmsg.JoinGroupResponse) int16 { return r.ErrorCode })
	c.ID, c.Generation = joined.MemberID, joined.Generation
	if errors.Is(err, protocol.ErrMemberIDRequired) {
		c.Rejoin()
		return
	}
	must(c.w, "join "+c.Group, err)
	sync := &kmsg.SyncGroupRequest{Group: c.Group, MemberID: c.ID, Generation: c.Generation, ProtocolType: new("consumer"), Protocol: new("range")}
	if joined.LeaderID == c.ID {
		all := kmsg.ConsumerMemberAssignment{Version: 3, Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: c.Topic}}}
		for partition := range int32(len(c.w.Partitions(c.Topic))) {
			all.Topics[0].Partitions = append(all.Topics[0].Partitions, partition)
		}
		sync.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{{MemberID: c.ID, MemberAssignment: all.AppendTo(nil)}}
	}
	synced, err := Ask(c.w, c.Group, sync, func(r *kmsg.SyncGroupResponse) int16 { return r.ErrorCode })
	must(c.w, "sync "+c.Group, err)
	var assignment kmsg.ConsumerMemberAssignment
	must(c.w, "read the assignment in "+c.Group, assignment.ReadFrom(synced.MemberAssignment))
	c.Assigned = nil
	for _, t := range assignment.Topics {
		c.Assigned = append(c.Assigned, t.Partitions...)
	}
}

// Heartbeat sends a heartbeat, and rejoins if the coordinator asks for that.
func (c *Classic) Heartbeat() {
	c.w.T.Helper()
	_, err := Ask(c.w, c.Group, &kmsg.HeartbeatRequest{Group: c.Group, MemberID: c.ID, Generation: c.Generation},
		func(r *kmsg.HeartbeatResponse) int16 { return r.ErrorCode })
	if errors.Is(err, protocol.ErrRebalanceInProgress) {
		c.Rejoin()
		return
	}
	must(c.w, "classic heartbeat in "+c.Group, err)
}

// Settle sends heartbeats until the member has count partitions. One is not enough, because
// a coordinator that is loading accepts every heartbeat.
func (c *Classic) Settle(count int) {
	c.w.T.Helper()
	c.w.Await(fmt.Sprintf("the classic member of %s to have %d partitions", c.Group, count), func() bool {
		c.Heartbeat()
		return len(c.Assigned) == count
	})
}

// Leave leaves the group.
func (c *Classic) Leave() {
	c.w.T.Helper()
	_, err := Ask(c.w, c.Group, &kmsg.LeaveGroupRequest{Group: c.Group, Members: []kmsg.LeaveGroupRequestMember{{MemberID: c.ID}}},
		func(r *kmsg.LeaveGroupResponse) int16 { return r.ErrorCode })
	must(c.w, "leave "+c.Group, err)
}
