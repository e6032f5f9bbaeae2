package group

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/protocol"
)

type requestSubtopology = kmsg.StreamsGroupHeartbeatRequestTopologySubtopology

func topologyWith(edit func(*requestSubtopology)) *kmsg.StreamsGroupHeartbeatRequestTopology {
	s := requestSubtopology{SubtopologyID: "0", SourceTopics: []string{"t"}, StateChangelogTopics: []kmsg.TopicInfo{{Topic: "store"}}}
	edit(&s)
	return &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: []requestSubtopology{s}}
}

func TestTopologyNamesOnlyOrdinaryTopics(t *testing.T) {
	for name, c := range map[string]struct {
		edit func(*requestSubtopology)
		want error
	}{
		"ordinary topics":      {func(*requestSubtopology) {}, nil},
		"a pattern":            {func(s *requestSubtopology) { s.SourceTopicRegex = []string{"t.*"} }, protocol.ErrInvalidRequest},
		"an internal source":   {func(s *requestSubtopology) { s.SourceTopics[0] = "__consumer_offsets" }, protocol.ErrStreamsInvalidTopology},
		"an invalid changelog": {func(s *requestSubtopology) { s.StateChangelogTopics[0].Topic = "a b" }, protocol.ErrStreamsInvalidTopology},
	} {
		if err := CheckTopology(topologyWith(c.edit)); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}

func TestInternalTopicIsCreatedWithItsConfigsOnceTheSourcesAreCopartitioned(t *testing.T) {
	s := newScript()
	var result StreamsHeartbeatResult
	s.onReply = func(r coordinator.Reply) { result, _ = r.Answer.(StreamsHeartbeatResult) }
	join := func() {
		s.call(StreamsHeartbeat{Request: &kmsg.StreamsGroupHeartbeatRequest{
			Group: "g", MemberID: "a", ProcessID: new("p"), RebalanceTimeoutMillis: 1000,
			Topology: topologyWith(func(s *requestSubtopology) {
				s.SourceTopics = []string{"t", "u"}
				s.CopartitionGroups = append(s.CopartitionGroups, kmsg.StreamsGroupHeartbeatRequestTopologySubtopologyCopartitionGroup{SourceTopics: []int16{0, 1}})
				s.StateChangelogTopics[0].Configs = []kmsg.TopicInfoConfig{{Key: "cleanup.policy", Value: "compact"}}
			}),
		}})
	}
	s.image = growTopic(growTopic(s.image, "t", topicID("t", ""), 2), "u", topicID("u", ""), 1)
	if join(); result.Response == nil || len(result.Create) > 0 {
		t.Fatalf("with 2 and 1 partitions, the result is %+v", result)
	}
	s.image = growTopic(s.image, "u", topicID("u", ""), 2)
	if join(); len(result.Create) != 1 || len(result.Create[0].Configs) != 1 || *result.Create[0].Configs[0].Value != "compact" {
		t.Errorf("the topics to create are %+v", result.Create)
	}
}
