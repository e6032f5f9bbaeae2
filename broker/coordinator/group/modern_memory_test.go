package group

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/internal/base/heaptest"
	"github.com/klamm/klamm/internal/wire/explain"
	"github.com/klamm/klamm/protocol"
)

// limitedScript has a topic t, and returns the reply to each call.
func limitedScript(limit int64, partitions int) (*script, func(any) coordinator.Reply) {
	s := newScript()
	var last coordinator.Reply
	s.quiet, s.cfg.Memory, s.onReply = true, NewMemory(limit), func(r coordinator.Reply) { last = r }
	s.static["group.consumer.assignment.interval.ms"] = "0"
	s.image = growTopic(s.image, "t", topicID("t", ""), partitions)
	s.load()
	return s, func(event any) coordinator.Reply {
		s.call(event)
		return last
	}
}

func joinConsumer(group, member string, topics ...string) ConsumerHeartbeat {
	return ConsumerHeartbeat{Request: &kmsg.ConsumerGroupHeartbeatRequest{Group: group, MemberID: member, SubscribedTopicNames: topics}}
}

func leaveConsumer(group, member string) ConsumerHeartbeat {
	return ConsumerHeartbeat{Request: &kmsg.ConsumerGroupHeartbeatRequest{Group: group, MemberID: member, MemberEpoch: leaveEpoch}}
}

func TestEmptyGroupsHoldWhatTheyAreCharged(t *testing.T) {
	s, call := limitedScript(1<<30, 1000)
	before := heaptest.Live()
	for i := range 100 {
		call(joinConsumer(fmt.Sprint(i), "m", "t"))
		call(leaveConsumer(fmt.Sprint(i), "m"))
	}
	s.log = nil
	if grown, charged := heaptest.Live()-before, s.cfg.Memory.Used(); grown > 2*charged || len(s.m.modern) != 100 {
		t.Errorf("%d empty groups hold %d bytes, and are charged %d", len(s.m.modern), grown, charged)
	}
}

func TestExpiryBuildsFewTombstonesAtATime(t *testing.T) {
	s, call := limitedScript(1<<30, 1)
	for i := range 50 {
		name := fmt.Sprintf("%030000d", i)
		call(joinConsumer(name, "m", "t"))
		call(leaveConsumer(name, "m"))
	}
	out, bytes := s.m.Handle(s.now, coordinator.NoToken, retentionCheck{}), 0
	for _, r := range out.Records {
		bytes += len(r.Key)
	}
	if s.follow(out); bytes > 2<<20 || len(s.m.modern) != 0 {
		t.Errorf("the first append has %d bytes, and %d groups are left in the end", bytes, len(s.m.modern))
	}
}

func TestFloodOfConsumerGroupsStopsNearTheLimit(t *testing.T) {
	const limit = 8 << 20
	for _, partitions := range []int{1, 500} {
		s, call := limitedScript(limit, partitions)
		before, groups := heaptest.Live(), 0
		for call(joinConsumer(fmt.Sprint(groups), "m", "t")).Err == nil {
			groups++
		}
		s.log = nil
		if grown := heaptest.Live() - before; groups == 0 || grown > limit {
			t.Errorf("%d groups of %d partitions take %d bytes", groups, partitions, grown)
		}
		if err := call(joinConsumer("0", "second", "t")).Err; err != nil {
			t.Errorf("an existing group cannot grow: %v", err)
		}
	}
}

func TestDeadGroupsGiveWayButOffsetsStay(t *testing.T) {
	s, call := limitedScript(1<<20, 1)
	call(commitOf("offsets", 1))
	call(joinConsumer("living", "m", "t"))
	call(ShareHeartbeat{Request: &kmsg.ShareGroupHeartbeatRequest{GroupID: "state", MemberID: "m", SubscribedTopicNames: []string{"t"}}})
	call(ShareHeartbeat{Request: &kmsg.ShareGroupHeartbeatRequest{GroupID: "state", MemberID: "m", MemberEpoch: leaveEpoch}})
	for i := range 1500 {
		var join, leave any
		if name := fmt.Sprint(i); i%2 == 0 {
			join, leave = joinConsumer(name, "m", "t"), leaveConsumer(name, "m")
		} else {
			join = ShareHeartbeat{Request: &kmsg.ShareGroupHeartbeatRequest{GroupID: name, MemberID: "m", SubscribedTopicNames: []string{"absent"}}}
			leave = ShareHeartbeat{Request: &kmsg.ShareGroupHeartbeatRequest{GroupID: name, MemberID: "m", MemberEpoch: leaveEpoch}}
		}
		if err := errors.Join(call(join).Err, call(leave).Err, call(MakeRoom{}).Err); err != nil {
			t.Fatalf("group %d: %v", i, err)
		}
	}
	if s.m.offsets.of("offsets") == nil || s.m.modern["living"] == nil || s.m.histories["living"] == nil || s.m.modern["state"] == nil {
		t.Error("a group with offsets, members or share state was evicted")
	}
	committed := 0
	for call(commitOf(fmt.Sprint("committed-", committed), 10)).Err == nil {
		committed++
		call(MakeRoom{})
	}
	if usage := s.cfg.Memory.Usage(); len(s.m.offsets.byGroup) != committed+1 || !usage.Reached {
		t.Errorf("%d of %d groups have kept their offsets, and health reports %+v", len(s.m.offsets.byGroup), committed+1, usage)
	}
}

func TestAssignmentThatDoesNotFitIsReported(t *testing.T) {
	s, call := limitedScript(1<<20, 10)
	call(joinConsumer("g", "m", "t"))
	s.image = growTopic(s.image, "t", topicID("t", ""), 5000)
	resp := call(joinConsumer("g", "m", "t")).Answer.(*kmsg.ConsumerGroupHeartbeatResponse)
	report, err := explain.Read(&call(Explain{"g"}).Answer.(*kmsg.DescribeGroupsResponseGroup).UnknownTags)
	if err != nil || len(resp.Assignment.Topics[0].Partitions) != 10 || !strings.Contains(report.Waiting[0].For, "memory limit") {
		t.Errorf("got %+v and %+v, %v", resp.Assignment, report, err)
	}
}

func TestOversizedSubscriptionIsRefused(t *testing.T) {
	s, call := limitedScript(1<<30, 1)
	topics := slices.Repeat([]string{strings.Repeat("x", 200)}, 5000)
	for i := range topics {
		topics[i] += fmt.Sprint(i)
	}
	if err := call(joinConsumer("g", "m", topics...)).Err; !errors.Is(err, protocol.ErrInvalidRequest) || len(s.log) > 0 {
		t.Errorf("got %v and %d records", err, len(s.log))
	}
}

func TestHistoryKeepsTheCauseAndTheLatestEvents(t *testing.T) {
	s, call := limitedScript(1<<30, 100)
	for i := range 30 {
		call(joinConsumer("g", fmt.Sprint(i), "t"))
	}
	r := s.m.histories["g"].current()
	if len(r.Events) != maxEvents || r.OmittedEvents != 19 || r.Events[0].Member.ID != "1" || r.Events[maxEvents-1].Member.ID != "29" {
		t.Errorf("got %+v", r)
	}
}

func TestMatchesOfAPatternWaitForMemory(t *testing.T) {
	s, call := limitedScript(1<<20, 1)
	for i := range 5000 {
		name := fmt.Sprintf("%0200d", i)
		s.image = growTopic(s.image, name, topicID(fmt.Sprint(i), "x"), 0)
	}
	join := joinConsumer("g", "m")
	join.Request.SubscribedTopicRegex = new("0.*")
	call(join)
	if g := s.m.modern["g"]; len(g.matches) > 0 || !g.awaitsMatches() || !g.atMemoryLimit || g.epoch != 1 {
		t.Errorf("the group has %d matches in epoch %d; at the limit: %t", len(g.matches), g.epoch, g.atMemoryLimit)
	}
}

func TestEveryByteOfASubscriptionIsChargedUntilItsMemberLeaves(t *testing.T) {
	charges := func(edit func(req *kmsg.StreamsGroupHeartbeatRequest, text string), text string) (joined, left int64) {
		s, call := limitedScript(1<<30, 1)
		req := &kmsg.StreamsGroupHeartbeatRequest{Group: "g", MemberID: "m", ProcessID: new("p"), Topology: topologyWith(func(*requestSubtopology) {})}
		edit(req, text)
		call(StreamsHeartbeat{Request: req})
		joined = s.cfg.Memory.Used()
		call(StreamsHeartbeat{Request: &kmsg.StreamsGroupHeartbeatRequest{Group: "g", MemberID: "m", MemberEpoch: leaveEpoch}})
		call(Delete{"g"})
		return joined, s.cfg.Memory.Used()
	}
	type request = kmsg.StreamsGroupHeartbeatRequest
	type tags = []kmsg.StreamsGroupHeartbeatRequestClientTag
	for field, edit := range map[string]func(*request, string){
		"rack":      func(req *request, text string) { req.RackID = &text },
		"process":   func(req *request, text string) { req.ProcessID = &text },
		"tag key":   func(req *request, text string) { req.ClientTags = tags{{Key: text}} },
		"tag value": func(req *request, text string) { req.ClientTags = tags{{Key: "k", Value: text}} },
		"host": func(req *request, text string) {
			req.UserEndpoint = &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: text}
		},
	} {
		short, _ := charges(edit, "x")
		if long, left := charges(edit, strings.Repeat("x", 1001)); long-short != 1000 || left != 0 {
			t.Errorf("1000 more bytes of the %s are charged as %d, and %d stay after the group's deletion", field, long-short, left)
		}
	}
}

func TestOffsetIsChargedWithItsGroupTopicAndMetadata(t *testing.T) {
	charge := func(group, topic, metadata string) int64 {
		s, call := limitedScript(1<<30, 1)
		commit := func(partition int32) int64 {
			o := NewOffset{TopicIDPartition: TopicIDPartition{Topic: topic, Partition: partition}, Metadata: metadata}
			call(Commit{Group: group, Generation: -1, RetentionMs: -1, Offsets: []NewOffset{o}})
			return s.cfg.Memory.Used()
		}
		first := commit(0)
		return commit(1) - first
	}
	if got := charge("g1", "t12", "1234") - charge("g", "t", ""); got != 7 {
		t.Errorf("7 more bytes are charged as %d", got)
	}
}
