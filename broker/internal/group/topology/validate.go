package topology

import (
	"slices"

	"github.com/klamm/klamm/broker/internal/group/grouprecord"
	"github.com/klamm/klamm/protocol"
)

// maxSubtopologies bounds the work of Configure, which is quadratic in the worst case.
const maxSubtopologies = 1000

func invalid(format string, args ...any) error {
	return protocol.Errorf(protocol.ErrStreamsInvalidTopology, format, args...)
}

// Validate returns STREAMS_INVALID_TOPOLOGY unless Configure can work with the topology.
func Validate(t *grouprecord.Topology) error {
	if t.Epoch < 0 {
		return invalid("The topology epoch is %d, but must not be negative.", t.Epoch)
	}
	if len(t.Subtopologies) > maxSubtopologies {
		return invalid("The topology has %d subtopologies, and the limit is %d.", len(t.Subtopologies), maxSubtopologies)
	}
	ids, readers := make(map[string]bool), make(map[string]string)
	for i := range t.Subtopologies {
		s := &t.Subtopologies[i]
		if ids[s.SubtopologyID] {
			return invalid("Subtopology %s is defined twice.", s.SubtopologyID)
		}
		ids[s.SubtopologyID] = true
		if err := validateSubtopology(s); err != nil {
			return err
		}
		// This also keeps the number of tasks below that of the cluster's partitions.
		for _, topic := range Sources(s) {
			if reader, ok := readers[topic]; ok && reader != s.SubtopologyID {
				return invalid("Topic %s is read by subtopologies %s and %s.", topic, reader, s.SubtopologyID)
			}
			readers[topic] = s.SubtopologyID
		}
	}
	_, err := repartitionCounts(t, func(string) (int32, bool) { return 1, true })
	return err
}

func validateSubtopology(s *grouprecord.Subtopology) error {
	if len(s.SourceTopics)+len(s.RepartitionSourceTopics) == 0 {
		return invalid("Subtopology %s has no source topic.", s.SubtopologyID)
	}
	for _, topic := range s.StateChangelogTopics {
		if topic.Partitions != 0 {
			return invalid("Changelog topic %s has %d partitions, but the count must be left undefined.", topic.Name, topic.Partitions)
		}
	}
	for _, topic := range s.RepartitionSourceTopics {
		if topic.Partitions < 0 {
			return invalid("Repartition topic %s has %d partitions.", topic.Name, topic.Partitions)
		}
	}
	outside := func(indexes []int16, length int) bool {
		return slices.ContainsFunc(indexes, func(i int16) bool { return i < 0 || int(i) >= length })
	}
	for _, g := range s.CopartitionGroups {
		if outside(g.SourceTopics, len(s.SourceTopics)) || outside(g.RepartitionSourceTopics, len(s.RepartitionSourceTopics)) {
			return invalid("A copartition group of subtopology %s refers to a topic that it does not have.", s.SubtopologyID)
		}
	}
	return nil
}

// Sources returns the topics that a subtopology reads.
func Sources(s *grouprecord.Subtopology) []string {
	names := slices.Clone(s.SourceTopics)
	for _, topic := range s.RepartitionSourceTopics {
		names = append(names, topic.Name)
	}
	return names
}

// Required returns the topics that must exist, sorted.
func Required(t *grouprecord.Topology) (names []string) {
	for i := range t.Subtopologies {
		names = append(names, Sources(&t.Subtopologies[i])...)
		for _, topic := range t.Subtopologies[i].StateChangelogTopics {
			names = append(names, topic.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
