//go:build integration

package grouptest

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
)

// Assignment holds sorted partitions by topic name, or tasks by subtopology ID.
type Assignment map[string][]int32

// Count returns the number of partitions or tasks.
func (a Assignment) Count() (count int) {
	for _, partitions := range a {
		count += len(partitions)
	}
	return count
}

// Member is a member of a consumer, share or streams group. Every heartbeat carries all
// of its fields, and reports the last assignment as owned.
type Member struct {
	Type      Type
	Group, ID string
	// Topics is the subscription. In a streams group they feed the Topology.
	Topics []string
	// These are sent unless they are empty, in the protocols that have them.
	Regex, Assignor, InstanceID, Rack string
	RebalanceTimeout                  time.Duration

	// These come from the coordinator.
	Epoch             int32
	Assigned, Standby Assignment
	Interval          time.Duration
	// LockDuration comes from the leader, when a share consumer acquires records.
	LockDuration time.Duration

	w            *harness.World
	topicIDs     map[string][16]byte // of assigned topics, which may be deleted later
	sessionEpoch int32               // of the next request in the share session
}

// New returns a member that has not joined yet.
func New(w *harness.World, t Type, group, id string, topics ...string) *Member {
	return &Member{w: w, Type: t, Group: group, ID: id, Topics: topics, RebalanceTimeout: 5 * time.Minute, topicIDs: make(map[string][16]byte)}
}

// Join returns a member that has sent its first heartbeat.
func Join(w *harness.World, t Type, group, id string, topics ...string) *Member {
	w.T.Helper()
	m := New(w, t, group, id, topics...)
	m.Heartbeat()
	return m
}

// TryHeartbeat sends one heartbeat.
func (m *Member) TryHeartbeat() error {
	m.w.T.Helper()
	switch m.Type {
	case Share:
		return m.shareHeartbeat()
	case Streams:
		return m.streamsHeartbeat()
	default:
		return m.consumerHeartbeat()
	}
}

// Heartbeat sends one heartbeat, which must succeed.
func (m *Member) Heartbeat() {
	m.w.T.Helper()
	must(m.w, fmt.Sprintf("heartbeat of %s in %s at epoch %d", m.ID, m.Group, m.Epoch), m.TryHeartbeat())
}

// Leave leaves the group.
func (m *Member) Leave() {
	m.w.T.Helper()
	m.Epoch = -1
	m.Heartbeat()
}

// Suspend leaves as a static member that will return, so its assignment is kept.
func (m *Member) Suspend() {
	m.w.T.Helper()
	m.Epoch = -2
	m.Heartbeat()
}

// Settle sends heartbeats in turn until the group is stable, and the members have count
// partitions or active tasks in all.
func Settle(count int, members ...*Member) {
	first := members[0]
	first.w.T.Helper()
	first.w.Await(fmt.Sprintf("%s to be stable with %d assigned", first.Group, count), func() bool {
		assigned := 0
		for _, m := range members {
			m.Heartbeat()
			assigned += m.Assigned.Count()
		}
		d := Describe(first.w, first.Type, first.Group)
		return assigned == count && d.State == "Stable" && !slices.ContainsFunc(members, func(m *Member) bool { return m.Epoch != d.Epoch })
	})
}

// TryCommit commits an offset of a topic's first partition at the member's epoch.
func (m *Member) TryCommit(topic string, offset int64) error {
	m.w.T.Helper()
	_, err := Ask(m.w, m.Group, &kmsg.OffsetCommitRequest{
		Group: m.Group, MemberID: m.ID, Generation: m.Epoch, InstanceID: nullable(m.InstanceID),
		Topics: []kmsg.OffsetCommitRequestTopic{{
			Topic: topic, TopicID: m.w.TopicID(topic),
			Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}},
		}},
	}, func(r *kmsg.OffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
	return err
}

// Commit commits an offset of a topic's first partition, which must succeed.
func (m *Member) Commit(topic string, offset int64) {
	m.w.T.Helper()
	must(m.w, fmt.Sprintf("commit of %s in %s", m.ID, m.Group), m.TryCommit(topic, offset))
}

func (m *Member) consumerHeartbeat() error {
	m.w.T.Helper()
	req := &kmsg.ConsumerGroupHeartbeatRequest{
		Group: m.Group, MemberID: m.ID, MemberEpoch: m.Epoch, InstanceID: nullable(m.InstanceID), RackID: nullable(m.Rack),
		RebalanceTimeoutMillis: int32(m.RebalanceTimeout.Milliseconds()), ServerAssignor: nullable(m.Assignor),
		SubscribedTopicNames: append([]string{}, m.Topics...), SubscribedTopicRegex: nullable(m.Regex),
		Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	}
	for topic, partitions := range m.Assigned {
		req.Topics = append(req.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: m.topicIDs[topic], Partitions: partitions})
	}
	resp, err := Ask(m.w, m.Group, req, func(r *kmsg.ConsumerGroupHeartbeatResponse) int16 { return r.ErrorCode })
	if err != nil {
		return fmt.Errorf("%w: %s", err, text(resp.ErrorMessage))
	}
	m.accept(resp.MemberEpoch, resp.HeartbeatIntervalMillis)
	if resp.Assignment != nil {
		m.Assigned = Assignment{}
		for _, t := range resp.Assignment.Topics {
			m.assign(t.TopicID, t.Partitions)
		}
	}
	return nil
}

func (m *Member) accept(epoch, intervalMs int32) {
	m.Epoch, m.Interval = epoch, time.Duration(intervalMs)*time.Millisecond
}

func (m *Member) assign(topicID [16]byte, partitions []int32) {
	m.w.T.Helper()
	var topic string
	for name, id := range m.topicIDs {
		if id == topicID {
			topic = name
		}
	}
	if topic == "" {
		topic = topicName(m.w, topicID)
	}
	m.topicIDs[topic], m.Assigned[topic] = topicID, slices.Sorted(slices.Values(partitions))
}

// Topology returns the topology of a streams application that repartitions topics and
// then keeps a store. It has two tasks for each partition of the largest topic.
func Topology(group string, topics ...string) *kmsg.StreamsGroupHeartbeatRequestTopology {
	repartition := group + "-repartition"
	return &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
		{SubtopologyID: "0", SourceTopics: topics, RepartitionSinkTopics: []string{repartition}},
		{
			SubtopologyID:           "1",
			RepartitionSourceTopics: []kmsg.TopicInfo{{Topic: repartition}},
			StateChangelogTopics: []kmsg.TopicInfo{{
				Topic: group + "-changelog", Configs: []kmsg.TopicInfoConfig{{Key: "cleanup.policy", Value: "compact"}},
			}},
		},
	}}
}

func (m *Member) streamsHeartbeat() error {
	m.w.T.Helper()
	req := &kmsg.StreamsGroupHeartbeatRequest{
		Group: m.Group, MemberID: m.ID, MemberEpoch: m.Epoch, RackID: nullable(m.Rack), ProcessID: new("process-" + m.ID),
		RebalanceTimeoutMillis: int32(m.RebalanceTimeout.Milliseconds()),
		ActiveTasks:            taskIDs(m.Assigned), StandbyTasks: taskIDs(m.Standby), WarmupTasks: taskIDs(nil),
	}
	if m.Epoch == 0 {
		req.Topology = Topology(m.Group, m.Topics...)
	}
	resp, err := Ask(m.w, m.Group, req, func(r *kmsg.StreamsGroupHeartbeatResponse) int16 { return r.ErrorCode })
	if err != nil {
		return fmt.Errorf("%w: %s", err, text(resp.ErrorMessage))
	}
	m.accept(resp.MemberEpoch, resp.HeartbeatIntervalMillis)
	if resp.ActiveTasks != nil {
		m.Assigned, m.Standby = tasks(resp.ActiveTasks), tasks(resp.StandbyTasks)
	}
	return nil
}

func taskIDs(a Assignment) []kmsg.TaskIDs {
	ids := []kmsg.TaskIDs{}
	for _, subtopology := range slices.Sorted(maps.Keys(a)) {
		ids = append(ids, kmsg.TaskIDs{SubtopologyID: subtopology, Partitions: a[subtopology]})
	}
	return ids
}

func tasks(ids []kmsg.TaskIDs) Assignment {
	a := Assignment{}
	for _, id := range ids {
		a[id.SubtopologyID] = slices.Sorted(slices.Values(id.Partitions))
	}
	return a
}
