package group

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire/explain"
)

// topicsCreated makes sure that consumers which subscribed before their topic existed
// are assigned it.
//
// Kafka leaves that to the group's leader. But a leader can miss a topic that appears
// just after it has computed the assignment: kafka-go takes the metadata that it reads
// after SyncGroup for the metadata that it assigned from. klamm creates a topic fast
// enough to hit that window.
func (t *turn) topicsCreated(topics map[string]struct{}) {
	for _, g := range t.groups {
		if g.state != stable && g.state != completing {
			continue // the next assignment starts after the creation
		}
		for topic := range g.subscribed {
			if _, ok := topics[topic]; ok && !slices.Contains(g.newTopics, topic) {
				g.newTopics = append(g.newTopics, topic)
			}
		}
		t.maybeAssignNewTopics(g)
	}
}

// maybeAssignNewTopics rebalances a stable group, once, if its assignment leaves out a
// subscribed topic that was created during this generation.
func (t *turn) maybeAssignNewTopics(g *group) {
	if g.state != stable || len(g.newTopics) == 0 {
		return
	}
	missing := g.newTopics
	g.newTopics = nil
	for _, m := range g.members {
		var assignment kmsg.ConsumerMemberAssignment
		if len(m.assignment) > 0 && assignment.ReadFrom(m.assignment) != nil {
			return // not the consumer protocol after all
		}
		for _, assigned := range assignment.Topics {
			if len(assigned.Partitions) > 0 {
				missing = slices.DeleteFunc(missing, func(topic string) bool { return topic == assigned.Topic })
			}
		}
	}
	if len(missing) > 0 {
		t.log.Info().Str("group", g.name).Strs("topics", missing).Msg("subscribed topics were created and are not assigned")
		t.recordEvent(g.name, explain.Event{Cause: explain.TopicsChanged, Detail: "a subscribed topic was created"})
		t.prepareRebalance(g)
	}
}
