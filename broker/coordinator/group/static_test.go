package group

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/coordinator"
)

// joinStatic joins the instance "pod" as a new member, and returns the response.
func (s *script) joinStatic(t *testing.T, protocolType string, subscribed kmsg.ConsumerMemberMetadata) (joined *kmsg.JoinGroupResponse) {
	t.Helper()
	s.onReply = func(r coordinator.Reply) { joined, _ = r.Answer.(*kmsg.JoinGroupResponse) }
	s.call(Join{Fresh: s.now.String(), Request: &kmsg.JoinGroupRequest{
		Version: 9, Group: "g", InstanceID: new("pod"), ProtocolType: protocolType, SessionTimeoutMillis: 60_000, RebalanceTimeoutMillis: 60_000,
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscribed.AppendTo(nil)}},
	}})
	s.advance(3 * time.Second)
	s.onReply = func(coordinator.Reply) {}
	if joined == nil || joined.ErrorCode != 0 {
		t.Fatalf("JoinGroup returned %+v", joined)
	}
	return joined
}

func TestStaticMemberRebalancesOnlyForAnotherSubscription(t *testing.T) {
	type subscription = kmsg.ConsumerMemberMetadata
	for name, c := range map[string]struct {
		protocolType string
		change       func(*subscription)
		rebalances   bool
	}{
		"an added topic":  {consumerType, func(s *subscription) { s.Topics = []string{"a", "b", "c"} }, true},
		"a removed topic": {consumerType, func(s *subscription) { s.Topics = []string{"a"} }, true},
		"another rack":    {consumerType, func(s *subscription) { s.Rack = new("west") }, true},
		"no rack":         {consumerType, func(s *subscription) { s.Rack = nil }, true},
		"another order":   {consumerType, func(s *subscription) { s.Topics = []string{"b", "a"} }, false},
		"assignor's data": {consumerType, func(s *subscription) { s.UserData, s.Generation = []byte("sticky"), 7 }, false},
		"owned partitions": {consumerType, func(s *subscription) {
			s.OwnedPartitions = []kmsg.ConsumerMemberMetadataOwnedPartition{{Topic: "a", Partitions: []int32{0}}}
		}, false},
		"not a consumer": {"connect", func(s *subscription) { s.Topics = []string{"a"} }, false},
	} {
		t.Run(name, func(t *testing.T) {
			for _, reloads := range []bool{false, true} {
				s, subscribed := newScript(), subscription{Version: 3, Topics: []string{"a", "b"}, Rack: new("east")}
				first := s.joinStatic(t, c.protocolType, subscribed)
				s.call(Sync{Request: &kmsg.SyncGroupRequest{Group: "g", MemberID: first.MemberID, Generation: first.Generation}})
				if reloads {
					s.load()
				}
				c.change(&subscribed)
				second := s.joinStatic(t, c.protocolType, subscribed)
				if got := second.Generation > first.Generation && !second.SkipAssignment; got != c.rebalances {
					t.Errorf("after a reload: %t; the group has rebalanced: %t, want %t", reloads, got, c.rebalances)
				}
			}
		})
	}
}

// joinConsumer joins a member of the consumer protocol, and returns the group.
func (s *script) joinConsumer(req kmsg.ConsumerGroupHeartbeatRequest) *modernGroup {
	req.Group, req.RebalanceTimeoutMillis, req.Topics = "g", 60_000, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	s.call(ConsumerHeartbeat{Request: &req})
	return s.m.modern["g"]
}

func TestClassicStaticMemberOfAConsumerGroupChangesItsTopics(t *testing.T) {
	s := newScript()
	g := s.joinConsumer(kmsg.ConsumerGroupHeartbeatRequest{MemberID: "modern", SubscribedTopicNames: []string{"a"}})
	for _, topics := range [][]string{{"a"}, {"a", "b"}, {"b"}} {
		epoch := g.epoch
		joined := s.joinStatic(t, consumerType, kmsg.ConsumerMemberMetadata{Topics: topics})
		if got := g.members[joined.MemberID].topics; g.epoch == epoch || !slices.Equal(got, topics) {
			t.Errorf("after a join with %v, the member has %v, and the epoch went from %d to %d", topics, got, epoch, g.epoch)
		}
	}
}

// Java's consumer sends no pattern and no assignor in its first heartbeat if it has none.
func TestStaticConsumerInheritsNoSubscription(t *testing.T) {
	s, pod := newScript(), new("pod")
	g := s.joinConsumer(kmsg.ConsumerGroupHeartbeatRequest{
		MemberID: "old", InstanceID: pod, SubscribedTopicRegex: new("a.*"), ServerAssignor: new("range"), RackID: new("east"),
	})
	s.joinConsumer(kmsg.ConsumerGroupHeartbeatRequest{MemberID: "old", InstanceID: pod, MemberEpoch: staticLeaveEpoch})
	epoch := g.epoch
	s.joinConsumer(kmsg.ConsumerGroupHeartbeatRequest{MemberID: "new", InstanceID: pod, SubscribedTopicNames: []string{"b"}})
	if m := g.members["new"]; m.pattern != "" || m.assignor != nil || m.rack != nil || len(g.patterns) > 0 || g.epoch == epoch {
		t.Errorf("the successor has the pattern %q, the assignor %q and the rack %q in epoch %d", m.pattern, orEmpty(m.assignor), orEmpty(m.rack), g.epoch)
	}
}

func TestStaticMemberThatRestartsWhileItRevokesStartsTheSecondRebalance(t *testing.T) {
	for name, c := range map[string]struct {
		topic           string
		owned, assigned []int32
		rebalances      bool
	}{
		"it revokes two partitions":    {"a", []int32{0, 1, 2, 3}, []int32{0, 1}, true},
		"it keeps its partitions":      {"a", []int32{0, 1}, []int32{0, 1, 2, 3}, false},
		"its topic has been deleted":   {"deleted", []int32{0, 1}, nil, false},
		"nobody subscribes any more":   {"b", []int32{0, 1}, nil, false},
		"its topic has become smaller": {"a", []int32{0, 7}, []int32{0}, false},
	} {
		for _, reloads := range []bool{false, true} {
			s := newScript()
			s.image = growTopic(growTopic(s.image, "a", topicID("a", ""), 4), "b", topicID("b", ""), 4)
			subscribed := kmsg.ConsumerMemberMetadata{
				Version: 3, Topics: []string{"a", "deleted"},
				OwnedPartitions: []kmsg.ConsumerMemberMetadataOwnedPartition{{Topic: c.topic, Partitions: c.owned}},
			}
			first := s.joinStatic(t, consumerType, subscribed)
			assigned := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: "a", Partitions: c.assigned}}}
			s.call(Sync{Request: &kmsg.SyncGroupRequest{
				Group: "g", MemberID: first.MemberID, Generation: first.Generation,
				GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberID: first.MemberID, MemberAssignment: assigned.AppendTo(nil)}},
			}})
			if reloads {
				s.load()
			}
			subscribed.OwnedPartitions = nil
			if got := s.joinStatic(t, consumerType, subscribed).Generation > first.Generation; got != c.rebalances {
				t.Errorf("%s; after a reload: %t; the group has rebalanced: %t", name, reloads, got)
			}
		}
	}
}
