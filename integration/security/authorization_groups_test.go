//go:build integration

package security

import (
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/grouptest"
	"github.com/klamm/klamm/protocol"
)

// groupProtocolCases are the APIs of consumer and streams groups. The heartbeats come from
// an unknown member, so nobody joins.
func groupProtocolCases() []apiCase {
	consumer := func(t target) kmsg.Request {
		return &kmsg.ConsumerGroupHeartbeatRequest{Group: t.name, MemberID: "m", MemberEpoch: 1, RebalanceTimeoutMillis: -1, SubscribedTopicNames: []string{t.name}}
	}
	streams := func(t target) kmsg.Request { // its rebalance timeout is invalid
		return &kmsg.StreamsGroupHeartbeatRequest{Group: t.name, MemberID: "m", RebalanceTimeoutMillis: -1, Topology: &kmsg.StreamsGroupHeartbeatRequestTopology{
			Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: []string{t.name}}},
		}}
	}
	return []apiCase{
		{needs: "read group, describe topic", request: consumer},
		{needs: "read group", variant: "without the topic", request: consumer},
		{needs: "describe group", request: func(t target) kmsg.Request {
			return &kmsg.ConsumerGroupDescribeRequest{Groups: []string{t.name}, IncludeAuthorizedOperations: true}
		}},
		{needs: "read group, describe topic", request: streams},
		{needs: "read group", variant: "without the topic", request: streams},
		{needs: "describe group", request: func(t target) kmsg.Request {
			return &kmsg.StreamsGroupDescribeRequest{Groups: []string{t.name}, IncludeAuthorizedOperations: true}
		}},
		{needs: "read group", request: func(t target) kmsg.Request {
			return &kmsg.StreamsGroupTopologyDescriptionUpdateRequest{Group: t.name, MemberID: "m"}
		}},
	}
}

// shareCases are the APIs of share groups and of the share coordinator.
func shareCases() []apiCase {
	heartbeat := func(t target) kmsg.Request {
		return &kmsg.ShareGroupHeartbeatRequest{GroupID: t.name, MemberID: "m", MemberEpoch: 1, SubscribedTopicNames: []string{t.name}}
	}
	fetch := func(t target) kmsg.Request {
		return &kmsg.ShareFetchRequest{GroupID: &t.name, MemberID: new(shareMember), MaxBytes: 1 << 20, MaxRecords: 1, BatchSize: 1, Topics: []kmsg.ShareFetchRequestTopic{
			{TopicID: t.id, Partitions: []kmsg.ShareFetchRequestTopicPartition{{}}},
		}}
	}
	offsets := func(t target) kmsg.Request {
		return &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{
			{GroupID: t.name, Topics: []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{{Topic: t.name, Partitions: []int32{0}}}},
		}}
	}
	alter := func(t target) kmsg.Request {
		return &kmsg.AlterShareGroupOffsetsRequest{GroupID: t.name, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
			{Topic: t.name, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{}}},
		}}
	}
	remove := func(t target) kmsg.Request {
		return &kmsg.DeleteShareGroupOffsetsRequest{GroupID: t.name, Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: t.name}}}
	}
	all := []apiCase{
		{needs: "read group, describe topic", request: heartbeat},
		{needs: "read group", variant: "without the topic", request: heartbeat},
		{needs: "describe group", request: func(t target) kmsg.Request {
			return &kmsg.ShareGroupDescribeRequest{GroupIDs: []string{t.name}, IncludeAuthorizedOperations: true}
		}},
		// No member has joined, so the partition has no state to fetch from.
		{needs: "read group, read topic", onlyDenials: true, request: fetch},
		{needs: "read group", variant: "without the topic", onlyDenials: true, request: fetch},
		{needs: "read group", request: func(t target) kmsg.Request {
			return &kmsg.ShareAcknowledgeRequest{GroupID: &t.name, MemberID: new(shareMember), ShareSessionEpoch: 1}
		}},
		{needs: "describe group, describe topic", request: offsets},
		{needs: "describe group", variant: "without the topic", request: offsets},
		{needs: "read group, read topic", request: alter},
		{needs: "read group", variant: "without the topic", request: alter},
		{needs: "delete group, read topic", request: remove},
		{needs: "delete group", variant: "without the topic", request: remove},
		{needs: "clusteraction cluster", variant: "for share state", from: 6, request: fixed(findShareCoordinator())},
	}
	id := [16]byte{1, 2, 3}
	for _, req := range []kmsg.Request{
		&kmsg.InitializeShareGroupStateRequest{GroupID: "g", Topics: []kmsg.InitializeShareGroupStateRequestTopic{
			{TopicID: id, Partitions: []kmsg.InitializeShareGroupStateRequestTopicPartition{{}}},
		}},
		&kmsg.ReadShareGroupStateRequest{GroupID: "g", Topics: []kmsg.ReadShareGroupStateRequestTopic{
			{TopicID: id, Partitions: []kmsg.ReadShareGroupStateRequestTopicPartition{{}}},
		}},
		&kmsg.WriteShareGroupStateRequest{GroupID: "g", Topics: []kmsg.WriteShareGroupStateRequestTopic{
			{TopicID: id, Partitions: []kmsg.WriteShareGroupStateRequestTopicPartition{{}}},
		}},
		&kmsg.DeleteShareGroupStateRequest{GroupID: "g", Topics: []kmsg.DeleteShareGroupStateRequestTopic{
			{TopicID: id, Partitions: []kmsg.DeleteShareGroupStateRequestTopicPartition{{}}},
		}},
		&kmsg.ReadShareGroupStateSummaryRequest{GroupID: "g", Topics: []kmsg.ReadShareGroupStateSummaryRequestTopic{
			{TopicID: id, Partitions: []kmsg.ReadShareGroupStateSummaryRequestTopicPartition{{}}},
		}},
	} {
		all = append(all, apiCase{needs: "clusteraction cluster", request: fixed(req)})
	}
	return all
}

const shareMember = "AAAAAAAAAAAAAAAAAAAAAg"

func findShareCoordinator() *kmsg.FindCoordinatorRequest {
	const shareKey = 2
	topicID := base64.RawURLEncoding.EncodeToString([]byte("sixteen bytes id"))
	return &kmsg.FindCoordinatorRequest{CoordinatorType: shareKey, CoordinatorKeys: []string{"g:" + topicID + ":0"}}
}

// awaitShareCoordinator waits until the only partition of __share_group_state is loaded.
func (w *aclNode) awaitShareCoordinator() {
	w.topic("loaded")
	grouptest.Settle(1, grouptest.Join(w.World, grouptest.Share, "loaded", "a", "loaded"))
}

// as returns the node with a client of another user.
func (w *aclNode) as(user string) *harness.World { return w.node.World(w.security.Options(user)...) }

// A regex matches only the topics that the member may describe, and is matched again
// after the refresh interval, which is at least 10 s.
func TestRecordedRegexSubscriptions(t *testing.T) {
	t.Parallel()
	s := &transcript{aclNode: startACLNode(t, nil, "group.consumer.regex.refresh.interval.ms=10000")}
	for _, topic := range []string{"orders-open", "orders-hidden", "orders-later", "other"} {
		s.topic(topic)
	}
	s.grant("allow alice read group g", "allow alice describe topic orders-open", "allow alice describe topic other", "allow bob describe group g")
	m := grouptest.New(s.as("alice"), grouptest.Consumer, "g", "m")
	m.Regex = "orders-.*"
	assigned := func(title string, count int) {
		s.Await(title, func() bool { m.Heartbeat(); return len(m.Assigned) >= count })
		s.lines = append(s.lines, fmt.Sprint(title, ": ", slices.Sorted(maps.Keys(m.Assigned))))
	}
	assigned("the first assignment", 1)
	bob, describe := s.connect("bob", false), &kmsg.ConsumerGroupDescribeRequest{Groups: []string{"g"}, IncludeAuthorizedOperations: true}
	s.note("describe without the assigned topic", bob, describe)
	s.grant("allow bob describe topic orders-open")
	s.note("describe with the assigned topic", bob, describe)
	s.grant("allow alice describe topic orders-later")
	assigned("the assignment after a new ACL", 2)
	compareWithKafka(t, "regex", s.lines)
}

// The internal topics of a streams group are created with the member's rights.
func TestRecordedStreamsTopics(t *testing.T) {
	t.Parallel()
	s := &transcript{aclNode: startACLNode(t, nil, "auto.create.topics.enable=false")}
	s.topic("input")
	s.Commit("loaded", "input", 0)
	alice, bob := s.connect("alice", false), s.connect("bob", false)
	join := func(title, group string) {
		resp := s.note(title, alice, &kmsg.StreamsGroupHeartbeatRequest{
			Group: group, MemberID: "m", RebalanceTimeoutMillis: 60_000, ProcessID: new("p"), Topology: grouptest.Topology(group, "input"),
			ActiveTasks: []kmsg.TaskIDs{}, StandbyTasks: []kmsg.TaskIDs{}, WarmupTasks: []kmsg.TaskIDs{},
		}).(*kmsg.StreamsGroupHeartbeatResponse)
		for _, status := range resp.Status {
			s.lines = append(s.lines, fmt.Sprintf("%s: status %d", title, status.StatusCode))
		}
	}
	s.grant("allow alice read group *", "allow alice describe topic input", "allow bob describe group *")
	join("without Describe on the internal topics", "hidden")
	s.grant("allow alice describe topic *", "allow alice create topic half-changelog", "allow alice create topic full-~")
	join("without Create", "denied")
	join("with Create on one of two topics", "half")
	join("with Create on both topics", "full")
	s.grant("allow alice create cluster kafka-cluster")
	join("with Create on the cluster", "cluster")
	s.Leader("cluster-changelog") // Any earlier creation has been applied by now.
	for _, group := range []string{"hidden", "denied", "half", "full", "cluster"} {
		for _, topic := range []string{group + "-repartition", group + "-changelog"} {
			if group == "full" || group == "cluster" {
				s.Leader(topic)
			}
			s.lines = append(s.lines, fmt.Sprintf("%s has %d partitions", topic, len(s.Partitions(topic))))
		}
	}
	describe := &kmsg.StreamsGroupDescribeRequest{Groups: []string{"full"}}
	s.grant("allow bob describe topic input")
	s.note("describe without the internal topics", bob, describe)
	compareWithKafka(t, "streams", s.lines)
}

// Share consumers need Read on the topic for each request, not only to open a session.
func TestRecordedShareRules(t *testing.T) {
	t.Parallel()
	s := &transcript{aclNode: startACLNode(t, nil)}
	queue := s.topic("queue")
	grouptest.Configure(s.World, "g", "share.auto.offset.reset", "earliest")
	s.grant("allow alice read group g", "allow alice read topic queue", "allow bob describe group g")
	w := s.as("alice")
	m := grouptest.Join(w, grouptest.Share, "g", shareMember, "queue")
	grouptest.Settle(1, m)
	m.Acquire("queue")

	bob := s.connect("bob", false)
	s.note("describe without the assigned topic", bob, &kmsg.ShareGroupDescribeRequest{GroupIDs: []string{"g"}})
	s.note("all offsets without the topic", bob, &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "g"}}})
	s.grant("deny alice read topic queue")
	err := m.TryAcknowledge(queue.name, 0, grouptest.Accept)
	s.lines = append(s.lines, fmt.Sprint("acknowledge after a denial: ", protocol.CodeOf(err)))
	compareWithKafka(t, "share", s.lines)
}
