package topology

import (
	"errors"
	"fmt"
	"testing"

	"github.com/klamm/klamm/broker/internal/group/grouprecord"
	"github.com/klamm/klamm/protocol"
)

// join repartitions topic a into r, and joins r with topic b into a store.
func join() *grouprecord.Topology {
	return &grouprecord.Topology{Subtopologies: []grouprecord.Subtopology{
		{
			SubtopologyID: "1", SourceTopics: []string{"b"},
			RepartitionSourceTopics: []grouprecord.InternalTopic{{Name: "r"}},
			StateChangelogTopics:    []grouprecord.InternalTopic{{Name: "store"}},
			CopartitionGroups:       []grouprecord.CopartitionGroup{{SourceTopics: []int16{0}, RepartitionSourceTopics: []int16{0}}},
		},
		{SubtopologyID: "0", SourceTopics: []string{"a"}, RepartitionSinkTopics: []string{"r"}},
	}}
}

func TestLayoutFollowsTheExistingTopics(t *testing.T) {
	unjoined := func(s *grouprecord.Subtopology) { s.CopartitionGroups = nil }
	fixed := func(s *grouprecord.Subtopology) { s.RepartitionSourceTopics[0].Partitions = 7 }
	for _, tt := range []struct {
		topics map[string]int32
		change func(*grouprecord.Subtopology)
		want   string
	}{
		{map[string]int32{"a": 5}, nil, "&{1 Source topics b are missing.} map[] []"},
		{map[string]int32{"a": 5, "b": 2}, nil, "&{3 Internal topics are missing: r, store} map[0:5 1:2] [{r 2 0 []} {store 2 0 []}]"},
		{map[string]int32{"a": 5, "b": 2, "r": 5}, unjoined, "&{3 Internal topics are missing: store} map[0:5 1:5] [{store 5 0 []}]"},
		{map[string]int32{"a": 5, "b": 2, "r": 2, "store": 2}, nil, "<nil> map[0:5 1:2] []"},
		{map[string]int32{"a": 5, "b": 3, "r": 2, "store": 2}, nil, "&{2 internal topic r has 2 partitions, but the topology needs 3; reset the application} map[] []"},
		{map[string]int32{"a": 5, "b": 2}, fixed, "&{2 copartitioned topics have different numbers of partitions: b=2, r=7} map[] []"},
	} {
		topology := join()
		if tt.change != nil {
			tt.change(&topology.Subtopologies[0])
		}
		if err := Validate(topology); err != nil {
			t.Fatal(err)
		}
		l := Configure(topology, func(topic string) (int32, bool) { return tt.topics[topic], tt.topics[topic] > 0 })
		if got := fmt.Sprint(l.Problem, l.Tasks, l.Missing); got != tt.want {
			t.Errorf("%v:\n got %s\nwant %s", tt.topics, got, tt.want)
		}
	}
}

func TestInvalidTopologiesAreRefused(t *testing.T) {
	for name, change := range map[string]func(reader, writer *grouprecord.Subtopology){
		"repeated ID":         func(r, w *grouprecord.Subtopology) { r.SubtopologyID = w.SubtopologyID },
		"no source":           func(_, w *grouprecord.Subtopology) { w.SourceTopics = nil },
		"shared source":       func(r, w *grouprecord.Subtopology) { w.SourceTopics = r.SourceTopics },
		"unwritten topic":     func(_, w *grouprecord.Subtopology) { w.RepartitionSinkTopics = nil },
		"sized changelog":     func(r, _ *grouprecord.Subtopology) { r.StateChangelogTopics[0].Partitions = 1 },
		"negative partitions": func(r, _ *grouprecord.Subtopology) { r.RepartitionSourceTopics[0].Partitions = -1 },
		"index out of range":  func(r, _ *grouprecord.Subtopology) { r.CopartitionGroups[0].SourceTopics[0] = 1 },
		"loop": func(r, w *grouprecord.Subtopology) {
			r.SourceTopics, r.CopartitionGroups, r.RepartitionSinkTopics, w.RepartitionSinkTopics = nil, nil, []string{"r"}, nil
		},
	} {
		topology := join()
		change(&topology.Subtopologies[0], &topology.Subtopologies[1])
		if err := Validate(topology); !errors.Is(err, protocol.ErrStreamsInvalidTopology) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
