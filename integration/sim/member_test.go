package sim

import (
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

// The member epochs with which a member of the consumer protocol leaves.
const (
	leaveEpoch       = -1
	staticLeaveEpoch = -2
)

// member is one process of the team, from its start until it leaves or crashes.
type member struct {
	*actor
	team      *team
	name      string
	classic   bool
	instance  *string // of a static member
	returning bool    // its instance left with the intent to return

	id         string
	epoch      int32 // or generation
	synced     bool  // a classic member has its generation's assignment
	partitions []protocol.TopicPartition
	// lease is the earliest time at which the coordinator may remove the member.
	lease time.Time
	// sent has the latest commit of each partition that the member has ever owned.
	sent map[protocol.TopicPartition]*kmsg.OffsetCommitRequest
	over bool
}

func (m *member) String() string {
	return fmt.Sprintf("%s (classic %t, static %t, epoch %d, %v)", m.name, m.classic, m.instance != nil, m.epoch, m.partitions)
}

func (m *member) leased() bool { return !m.over && time.Now().Before(m.lease) }

func (m *member) owns(tp protocol.TopicPartition) bool {
	return m.leased() && slices.Contains(m.partitions, tp)
}

// live runs the member. After the faults have ended, it stays and behaves.
func (m *member) live() {
	w := m.w
	m.sent = map[protocol.TopicPartition]*kmsg.OffsetCommitRequest{}
	for ; !m.over && !m.ended && !m.team.dissolved; m.sleep(memberHeartbeat/10, memberHeartbeat) {
		if m.classic {
			m.stepClassic()
		} else {
			m.heartbeat()
		}
		if w.load.stopped {
			continue
		}
		switch n := w.rng.IntN(100); {
		case n < 30:
			m.commit()
		case n < 45:
			m.repeatStaleCommit()
		case n < 47:
			w.tracef("%v pauses", m)
			m.sleep(memberTimeout/2, 2*memberTimeout)
			m.commit()
		case n < 48:
			w.tracef("%v crashes", m)
			m.over = true
		case n < 52:
			m.leave()
		}
	}
}

// ask sends a request of the group protocol, and returns nil if the response is missing
// or lost. The member ends if the request may still arrive.
func (m *member) ask(req kmsg.Request) kmsg.Response {
	if m.over {
		return nil
	}
	resp, late := m.team.ask(m.actor, req)
	if late {
		m.w.tracef("%v gets no response, and ends", m)
		m.over = true
	}
	if !m.w.load.stopped && m.w.rng.IntN(25) == 0 {
		return nil
	}
	return resp
}

// adopt takes an assignment.
func (m *member) adopt(partitions []protocol.TopicPartition) {
	slices.SortFunc(partitions, protocol.TopicPartition.Compare)
	if !slices.Equal(partitions, m.partitions) {
		m.partitions = partitions
		m.w.tracef("%v has a new assignment", m)
	}
	m.team.checkOwner(m)
}

// heartbeat sends a ConsumerGroupHeartbeat with all fields, as after a lost response.
func (m *member) heartbeat() {
	req := m.heartbeatRequest()
	req.RebalanceTimeoutMillis, req.SubscribedTopicNames = int32(memberTimeout.Milliseconds()), teamTopics
	req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	for topic, partitions := range byTopic(m.partitions) {
		req.Topics = append(req.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: m.team.topicID(topic), Partitions: partitions})
	}
	sent := time.Now()
	resp, ok := m.ask(req).(*kmsg.ConsumerGroupHeartbeatResponse)
	if !ok {
		return
	}
	if resp.ErrorCode != 0 {
		m.refused("ConsumerGroupHeartbeat", resp.ErrorCode)
		return
	}
	assigned := m.partitions
	if resp.Assignment != nil {
		assigned = nil
		for _, t := range resp.Assignment.Topics {
			assigned = appendPartitions(assigned, m.team.topicName(t.TopicID), t.Partitions)
		}
	}
	// A revocation starts the rebalance timeout, possibly in an earlier, lost response.
	if !slices.ContainsFunc(m.partitions, func(tp protocol.TopicPartition) bool { return !slices.Contains(assigned, tp) }) {
		m.lease = sent.Add(memberTimeout)
	}
	if m.returning {
		m.w.check.counts.staticReturns++
	}
	m.epoch, m.returning = resp.MemberEpoch, false
	m.adopt(assigned)
}

func (m *member) heartbeatRequest() *kmsg.ConsumerGroupHeartbeatRequest {
	if m.id == "" {
		m.team.joins++
		m.id = fmt.Sprintf("%s-%d", m.name, m.team.joins)
	}
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Group, req.MemberID, req.MemberEpoch, req.InstanceID = teamGroup, m.id, m.epoch, m.instance
	return req
}

// refused reacts to an error code of the group protocol.
func (m *member) refused(api string, code int16) {
	switch err := protocol.Error(code); err {
	case protocol.ErrNotCoordinator, protocol.ErrCoordinatorNotAvailable, protocol.ErrCoordinatorLoadInProgress:
	case protocol.ErrUnreleasedInstanceID:
		m.returning = false
	case protocol.ErrRebalanceInProgress, protocol.ErrIllegalGeneration:
		m.synced, m.partitions = false, nil
	case protocol.ErrFencedMemberEpoch:
		m.epoch, m.partitions = 0, nil
	case protocol.ErrUnknownMemberID, protocol.ErrGroupIDNotFound, protocol.ErrFencedInstanceID:
		m.w.tracef("%v is no member: %v", m, err)
		m.id, m.epoch, m.synced, m.partitions = "", 0, false, nil
	default:
		m.w.failf("%s of %v: %v", api, m, err)
	}
}

func (m *member) leave() {
	m.w.tracef("%v leaves", m)
	m.partitions = nil
	if m.classic {
		m.ask(&kmsg.LeaveGroupRequest{Group: teamGroup, Members: []kmsg.LeaveGroupRequestMember{{MemberID: m.id}}})
	} else {
		if m.epoch = leaveEpoch; m.instance != nil && m.w.rng.IntN(4) > 0 {
			m.epoch = staticLeaveEpoch
		}
		m.ask(m.heartbeatRequest())
	}
	m.over = true
}

// commit commits a new offset for one of the partitions that the member believes it owns.
func (m *member) commit() {
	if m.over || len(m.partitions) == 0 {
		return
	}
	t, tp := m.team, m.partitions[m.w.rng.IntN(len(m.partitions))]
	t.offsets++
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.MemberID, req.Generation, req.InstanceID = teamGroup, m.id, m.epoch, m.instance
	offset := t.offsets
	req.Topics = []kmsg.OffsetCommitRequestTopic{{
		Topic: tp.Topic, TopicID: t.topicID(tp.Topic),
		Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: tp.Partition, Offset: offset, LeaderEpoch: -1}},
	}}
	m.sent[tp] = new(*req)
	// The coordinator removes a member that commits a position from before an unclean election.
	lease := m.lease
	if len(m.w.check.newestImage().UncleanElections(tp)) > 0 {
		m.lease = time.Time{}
	}
	if resp, ok := m.ask(req).(*kmsg.OffsetCommitResponse); ok && resp.Topics[0].Partitions[0].ErrorCode == 0 {
		m.lease = lease
		t.observe(tp, commit{offset, m})
	}
}

// hasRevokedInEpochOf reports whether the member has given up a partition, and still has the epoch of its commit. A member
// keeps its epoch while it revokes further partitions, and may commit any partition in its current epoch, as in Kafka.
func (m *member) hasRevokedInEpochOf(req *kmsg.OffsetCommitRequest, tp protocol.TopicPartition) bool {
	return !m.classic && m.id == req.MemberID && m.epoch == req.Generation && !slices.Contains(m.partitions, tp)
}

// repeatStaleCommit sends a commit again after another member has committed a higher
// offset, as a network does that delays a request. The coordinator must refuse it.
func (m *member) repeatStaleCommit() {
	for _, tp := range m.team.partitions() {
		req, latest := m.sent[tp], m.team.committed[tp]
		isStale := req != nil && latest.by != nil && latest.by != m && latest.offset > req.Topics[0].Partitions[0].Offset
		if isStale && !m.hasRevokedInEpochOf(req, tp) {
			delete(m.sent, tp)
			m.w.check.counts.staleCommits++
			m.w.tracef("%v repeats its commit of %s in epoch %d", m, tp, req.Generation)
			m.team.ask(m.actor, req)
			m.team.checkOffsets(m.actor)
			return
		}
	}
}

// byTopic yields sorted partitions by topic.
func byTopic(all []protocol.TopicPartition) iter.Seq2[string, []int32] {
	return func(yield func(string, []int32) bool) {
		var partitions []int32
		for i, tp := range all {
			if partitions = append(partitions, tp.Partition); i+1 < len(all) && all[i+1].Topic == tp.Topic {
				continue
			}
			if !yield(tp.Topic, partitions) {
				return
			}
			partitions = nil
		}
	}
}

func appendPartitions(all []protocol.TopicPartition, topic string, partitions []int32) []protocol.TopicPartition {
	for _, p := range partitions {
		all = append(all, protocol.TopicPartition{Topic: topic, Partition: p})
	}
	return all
}
