package sim

import (
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

// stepClassic sends a heartbeat or rejoins. The member rebalances eagerly: it owns nothing
// while it joins.
func (m *member) stepClassic() {
	if !m.synced {
		m.join()
		return
	}
	sent := time.Now()
	resp, ok := m.ask(&kmsg.HeartbeatRequest{Group: teamGroup, MemberID: m.id, Generation: m.epoch}).(*kmsg.HeartbeatResponse)
	switch {
	case !ok:
	case resp.ErrorCode != 0:
		m.refused("Heartbeat", resp.ErrorCode)
	case m.w.load.stopped && (m.team.unowned() != "" || !m.leased()) && m.w.rng.IntN(30) == 0:
		// A leader rejoins when it sees new partitions. Only a join renews a lease that has run out.
		m.synced, m.partitions = false, nil
	case m.leased(): // a loading coordinator accepts any heartbeat, as in Kafka, even of a removed member
		m.lease = sent.Add(memberTimeout)
		m.team.checkOwner(m)
	}
}

func (m *member) join() {
	subscription := kmsg.ConsumerMemberMetadata{Version: 3, Topics: teamTopics, Generation: -1}
	timeout := int32(memberTimeout.Milliseconds())
	joined, ok := m.ask(&kmsg.JoinGroupRequest{
		Group: teamGroup, MemberID: m.id, SessionTimeoutMillis: timeout, RebalanceTimeoutMillis: timeout,
		ProtocolType: "consumer", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "roundrobin", Metadata: subscription.AppendTo(nil)}},
	}).(*kmsg.JoinGroupResponse)
	switch {
	case !ok:
	case protocol.Error(joined.ErrorCode) == protocol.ErrMemberIDRequired:
		m.id = joined.MemberID
	case joined.ErrorCode != 0:
		m.refused("JoinGroup", joined.ErrorCode)
	default:
		m.id, m.epoch = joined.MemberID, joined.Generation
		m.sync(joined)
	}
}

func (m *member) sync(joined *kmsg.JoinGroupResponse) {
	sent := time.Now()
	resp, ok := m.ask(&kmsg.SyncGroupRequest{
		Group: teamGroup, MemberID: m.id, Generation: m.epoch, ProtocolType: joined.ProtocolType, Protocol: joined.Protocol,
		GroupAssignment: m.team.roundRobin(joined.Members),
	}).(*kmsg.SyncGroupResponse)
	if !ok {
		return
	}
	if resp.ErrorCode != 0 {
		m.refused("SyncGroup", resp.ErrorCode)
		return
	}
	var assignment kmsg.ConsumerMemberAssignment
	if err := assignment.ReadFrom(resp.MemberAssignment); err != nil && len(resp.MemberAssignment) > 0 {
		m.w.failf("the assignment of %v: %v", m, err)
	}
	var assigned []protocol.TopicPartition
	for _, t := range assignment.Topics {
		assigned = appendPartitions(assigned, t.Topic, t.Partitions)
	}
	m.synced, m.lease = true, sent.Add(memberTimeout)
	m.adopt(assigned)
}

// roundRobin is the assignment of a classic group's leader. Other members have no list of members.
func (t *team) roundRobin(members []kmsg.JoinGroupResponseMember) (all []kmsg.SyncGroupRequestGroupAssignment) {
	slices.SortFunc(members, func(a, b kmsg.JoinGroupResponseMember) int { return strings.Compare(a.MemberID, b.MemberID) })
	for i, m := range members {
		var share []protocol.TopicPartition
		for k, tp := range t.partitions() {
			if k%len(members) == i {
				share = append(share, tp)
			}
		}
		var assignment kmsg.ConsumerMemberAssignment
		for topic, partitions := range byTopic(share) {
			assignment.Topics = append(assignment.Topics, kmsg.ConsumerMemberAssignmentTopic{Topic: topic, Partitions: partitions})
		}
		all = append(all, kmsg.SyncGroupRequestGroupAssignment{MemberID: m.MemberID, MemberAssignment: assignment.AppendTo(nil)})
	}
	return all
}
