package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/klamm/klamm/protocol"
)

// OffsetDeletion is a plan to delete some of a group's offsets.
type OffsetDeletion struct {
	Group      string           `json:"group"`
	Type       string           `json:"type"`
	Partitions []GroupPartition `json:"partitions"`
}

// PlanOffsetDeletion lists a group's offsets in the given topics, which map to their partitions
// or to nil for all. The group may have members that consume other topics, unless it is a share
// group. It changes nothing.
func (c *Client) PlanOffsetDeletion(ctx context.Context, group string, topics map[string][]int32) (*OffsetDeletion, error) {
	g, err := c.Group(ctx, group)
	switch {
	case err != nil:
		return nil, err
	case g.incomplete != nil:
		return nil, about("group", group, g.incomplete)
	case g.Type == ShareGroup && len(g.Members) > 0:
		return nil, about("group", group, refusal(protocol.ErrNonEmptyGroup, new(fmt.Sprintf("it is a share group with %d member(s)", len(g.Members)))))
	}
	plan := &OffsetDeletion{Group: group, Type: g.Type, Partitions: []GroupPartition{}}
	for _, topic := range slices.Sorted(maps.Keys(topics)) {
		if g.Type == ShareGroup && len(topics[topic]) > 0 {
			return nil, fmt.Errorf("group %q is a share group, whose offsets can be deleted only for a whole topic; name topic %q without partitions", group, topic)
		}
		var found []int32
		for _, p := range g.Partitions {
			switch {
			case p.Topic != topic:
			case len(p.Members) > 0:
				return nil, errSubscribed(group, topic)
			// A share group can have state in a partition before it has a start offset.
			case selects(topics, topicIndex{topic, p.Partition}) && (p.Offset >= 0 || g.Type == ShareGroup):
				plan.Partitions, found = append(plan.Partitions, p), append(found, p.Partition)
			}
		}
		if missing := idsWithout(topics[topic], found); len(missing) > 0 {
			return nil, fmt.Errorf("group %q has no offset in %s; klamm group describe shows its offsets", group, topicIndex{topic, missing[0]})
		} else if len(found) == 0 {
			return nil, fmt.Errorf("group %q has no offsets in topic %q; klamm group describe shows its offsets", group, topic)
		}
	}
	return plan, nil
}

func errSubscribed(group, topic string) error {
	return about("group", group, refusal(protocol.ErrGroupSubscribedToTopic, new(fmt.Sprintf("its members consume topic %q; stop them or change their subscription first", topic))))
}

// DeleteOffsets carries out a plan. The coordinator refuses a topic that a member subscribes to.
func (c *Client) DeleteOffsets(ctx context.Context, plan *OffsetDeletion) error {
	var partitions kadm.TopicsSet
	for _, p := range plan.Partitions {
		partitions.Add(p.Topic, p.Partition)
	}
	return c.run(ctx, func(ctx context.Context) error {
		if plan.Type == ShareGroup {
			return about("group", plan.Group, deleteShareOffsets(ctx, c.kgo, plan.Group, partitions.Topics()))
		}
		results, err := c.adm.DeleteOffsets(ctx, plan.Group, partitions)
		for _, p := range plan.Partitions {
			result := results[p.Topic][p.Partition]
			if errors.Is(result, kerr.GroupSubscribedToTopic) {
				return errSubscribed(plan.Group, p.Topic)
			}
			err = cmp.Or(err, about("partition", topicIndex{p.Topic, p.Partition}.String(), result))
		}
		return about("group", plan.Group, err)
	})
}
