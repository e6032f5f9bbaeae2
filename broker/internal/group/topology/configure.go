package topology

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/klamm/klamm/broker/internal/group/grouprecord"
)

// StatusCode is the code of a status in StreamsGroupHeartbeat.
type StatusCode int8

// The status codes.
const (
	StaleTopology StatusCode = iota
	MissingSourceTopics
	IncorrectlyPartitionedTopics
	MissingInternalTopics
	ShutdownApplication
	AssignmentDelayed
	MissingClientTags
)

// Problem keeps a group from getting tasks.
type Problem struct {
	Code   StatusCode
	Detail string
}

// Layout is a topology applied to the existing topics.
type Layout struct {
	// Problem is nil if the group is ready.
	Problem *Problem
	// Tasks has the number of tasks of each subtopology, and Partitions that of the partitions
	// of each internal topic. They are set if the group is ready or only lacks internal topics.
	Tasks, Partitions map[string]int32
	// Missing are the internal topics to create, sorted by name.
	Missing []grouprecord.InternalTopic
}

// Counts returns the number of a topic's partitions, if it exists.
type Counts func(topic string) (int32, bool)

// Configure returns the layout of a topology that Validate has accepted.
func Configure(t *grouprecord.Topology, existing Counts) *Layout {
	var missing []string
	for _, s := range t.Subtopologies {
		for _, topic := range s.SourceTopics {
			if _, ok := existing(topic); !ok {
				missing = append(missing, topic)
			}
		}
	}
	if len(missing) > 0 {
		return &Layout{Problem: &Problem{MissingSourceTopics, "Source topics " + summarize(missing) + " are missing."}}
	}
	decided, _ := repartitionCounts(t, existing) // whether it fails does not depend on the counts
	c := configuration{existing, &Layout{Tasks: make(map[string]int32), Partitions: decided}}
	for _, step := range []func(*grouprecord.Subtopology) error{c.copartition, c.countTasks, c.findMissing} {
		for _, s := range ordered(t) {
			if err := step(s); err != nil {
				return &Layout{Problem: &Problem{IncorrectlyPartitionedTopics, err.Error()}}
			}
		}
	}
	slices.SortFunc(c.Missing, func(a, b grouprecord.InternalTopic) int { return cmp.Compare(a.Name, b.Name) })
	c.Missing = slices.CompactFunc(c.Missing, func(a, b grouprecord.InternalTopic) bool { return a.Name == b.Name })
	for _, topic := range c.Missing {
		missing = append(missing, topic.Name)
	}
	if len(missing) > 0 {
		c.Problem = &Problem{MissingInternalTopics, "Internal topics are missing: " + summarize(missing)}
	}
	return c.Layout
}

// ordered returns the subtopologies by their numeric IDs, which puts most writers of a
// repartition topic before its reader.
func ordered(t *grouprecord.Topology) (all []*grouprecord.Subtopology) {
	for i := range t.Subtopologies {
		all = append(all, &t.Subtopologies[i])
	}
	slices.SortFunc(all, func(a, b *grouprecord.Subtopology) int {
		return cmp.Or(cmp.Compare(len(a.SubtopologyID), len(b.SubtopologyID)), cmp.Compare(a.SubtopologyID, b.SubtopologyID))
	})
	return all
}

// repartitionCounts gives each repartition topic without a fixed count as many partitions as
// the largest known source of the subtopology that writes it.
func repartitionCounts(t *grouprecord.Topology, existing Counts) (map[string]int32, error) {
	counts, pending := make(map[string]int32), ordered(t)
	for _, s := range pending {
		for _, topic := range s.RepartitionSourceTopics {
			if topic.Partitions != 0 {
				counts[topic.Name] = topic.Partitions
			}
		}
	}
	for before := -1; before != len(pending); {
		before = len(pending)
		pending = slices.DeleteFunc(pending, func(s *grouprecord.Subtopology) bool {
			var largest int32
			for _, topic := range s.SourceTopics {
				n, _ := existing(topic)
				largest = max(largest, n)
			}
			for _, topic := range s.RepartitionSourceTopics {
				largest = max(largest, counts[topic.Name])
			}
			for _, sink := range s.RepartitionSinkTopics {
				counts[sink] = cmp.Or(counts[sink], largest)
			}
			return largest > 0
		})
	}
	for _, s := range t.Subtopologies {
		for _, topic := range s.RepartitionSourceTopics {
			if counts[topic.Name] == 0 {
				return nil, invalid("The partition count of repartition topic %s cannot be derived: nothing writes it, or it is part of a loop.", topic.Name)
			}
		}
	}
	return counts, nil
}

type configuration struct {
	existing Counts
	*Layout
}

// count prefers the number of partitions that a topic has to the one that it should have.
func (c configuration) count(topic string) int32 {
	if n, ok := c.existing(topic); ok {
		return n
	}
	return c.Partitions[topic]
}

// copartition gives the topics of each copartition group the same count. Source topics and
// repartition topics with a fixed count dictate it; otherwise the largest wins.
func (c configuration) copartition(s *grouprecord.Subtopology) error {
	for _, g := range s.CopartitionGroups {
		fixed := make(map[string]int32)
		var count int32
		for _, i := range g.SourceTopics {
			fixed[s.SourceTopics[i]] = c.count(s.SourceTopics[i])
		}
		for _, i := range g.RepartitionSourceTopics {
			topic := s.RepartitionSourceTopics[i]
			count = max(count, c.count(topic.Name))
			if topic.Partitions != 0 {
				fixed[topic.Name] = topic.Partitions
			}
		}
		switch counts := slices.Compact(slices.Sorted(maps.Values(fixed))); len(counts) {
		case 0:
		case 1:
			count = counts[0]
		default:
			var list []string
			for _, name := range slices.Sorted(maps.Keys(fixed)) {
				list = append(list, fmt.Sprintf("%s=%d", name, fixed[name]))
			}
			return fmt.Errorf("copartitioned topics have different numbers of partitions: %s", strings.Join(list, ", "))
		}
		for _, i := range g.RepartitionSourceTopics {
			c.Partitions[s.RepartitionSourceTopics[i].Name] = count
		}
	}
	return nil
}

func (c configuration) countTasks(s *grouprecord.Subtopology) error {
	for _, topic := range Sources(s) {
		c.Tasks[s.SubtopologyID] = max(c.Tasks[s.SubtopologyID], c.count(topic))
	}
	for _, topic := range s.StateChangelogTopics {
		c.Partitions[topic.Name] = c.Tasks[s.SubtopologyID]
	}
	return nil
}

func (c configuration) findMissing(s *grouprecord.Subtopology) error {
	for _, topic := range slices.Concat(s.RepartitionSourceTopics, s.StateChangelogTopics) {
		topic.Partitions = c.Partitions[topic.Name]
		if n, ok := c.existing(topic.Name); !ok {
			c.Missing = append(c.Missing, topic)
		} else if n != topic.Partitions {
			return fmt.Errorf("internal topic %s has %d partitions, but the topology needs %d; reset the application", topic.Name, n, topic.Partitions)
		}
	}
	return nil
}

// summarize lists the first few topics.
func summarize(topics []string) string {
	const shown = 3
	topics = slices.Compact(slices.Sorted(slices.Values(topics)))
	if len(topics) <= shown {
		return strings.Join(topics, ", ")
	}
	return fmt.Sprintf("%s and %d additional topics", strings.Join(topics[:shown], ", "), len(topics)-shown)
}
