package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/klamm/klamm/protocol"
)

// OffsetReset says where a group's offsets should move.
type OffsetReset struct {
	Group string
	// Topics maps topics to their partitions, or to nil for all. Without topics, the reset
	// covers the partitions in which the group has an offset.
	Topics map[string][]int32
	// To is the new position. If it is nil, the offsets move by Shift, which may be negative.
	To    *Position
	Shift int64
}

// OffsetPlan is what a reset will commit.
type OffsetPlan struct {
	Group   string         `json:"group"`
	Type    string         `json:"type"`
	Changes []OffsetChange `json:"changes"`
	// NewGroup is set if the group does not exist, so that the reset creates it.
	NewGroup bool `json:"newGroup"`
	// Omitted counts the partitions with records that a reset without topics leaves out, because
	// the group has no offset there.
	Omitted int `json:"omitted"`
	// Skipped says why saved offsets are left out, and Warnings what else needs attention in a restore.
	Skipped  []string `json:"skipped,omitempty"`
	Warnings []string `json:"warnings,omitempty"`

	// topicIDs has the ID that each topic had before its offsets were read.
	topicIDs map[string]string
}

// OffsetChange is the reset of one partition. From is -1 if the group has no offset there.
type OffsetChange struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	From      int64  `json:"from"`
	To        int64  `json:"to"`
	// Clamped is set if the requested offset is outside the log, so that To is its nearest end.
	// A time in the future that no record has reached is outside the log too.
	Clamped bool `json:"clamped"`
	// Saved is the saved offset that was clamped.
	Saved *int64 `json:"saved,omitempty"`
	// Metadata is committed with the offset. A share group has none.
	Metadata string `json:"metadata,omitempty"`
}

// offsetIn returns the offset that a position asks for, which may be outside the log. It returns
// false for a time and for the start, which ask for none.
func (p Position) offsetIn(s span) (int64, bool) {
	if p.fromEnd {
		return s.end - p.offset, true
	}
	return p.offset, p.time.IsZero() && p.offset > 0
}

// PlanOffsetReset computes a reset for a group without members, and changes nothing. An
// offset outside a log becomes its nearest end. Given topics, the group need not exist yet.
func (c *Client) PlanOffsetReset(ctx context.Context, r OffsetReset) (*OffsetPlan, error) {
	g, isNew, err := c.idleGroup(ctx, r.Group, len(r.Topics) > 0)
	if err != nil {
		return nil, err
	}
	committed, topics := g.committed(), make(map[string][]int32)
	for key := range committed {
		topics[key.topic] = append(topics[key.topic], key.partition)
	}
	if len(r.Topics) > 0 {
		topics = r.Topics
	} else if len(topics) == 0 {
		return nil, fmt.Errorf("group %q has no offsets; name a topic with --topic", r.Group)
	}
	plan := &OffsetPlan{Group: r.Group, Type: g.Type, NewGroup: isNew}
	if len(r.Topics) == 0 {
		plan.Omitted = g.PartitionsWithoutOffset
	}
	described, err := c.topicsByName(ctx, slices.Collect(maps.Keys(topics)))
	if err != nil {
		return nil, err
	}
	plan.noteTopicIDs(described)
	position := *cmp.Or(r.To, new(Position))
	for _, topic := range slices.Sorted(maps.Keys(topics)) {
		spans, err := c.spans(ctx, Selection{Topic: topic, Partitions: topics[topic], From: position})
		if err != nil {
			return nil, err
		}
		for _, s := range spans {
			key := topicIndex{topic, s.partition}
			from, ok := committed[key]
			wanted, isOffset := position.offsetIn(s)
			switch {
			case !ok && r.To == nil:
				return nil, fmt.Errorf("group %q has no offset in %s to shift; give a position with --to", r.Group, key)
			case !ok:
				from = -1
			case r.To == nil:
				wanted, isOffset = from+min(r.Shift, math.MaxInt64-from), true
				s.at = s.clamp(wanted)
			}
			clamped := (isOffset && wanted != s.at) || (position.inFuture() && s.at == s.end)
			plan.Changes = append(plan.Changes, OffsetChange{Topic: topic, Partition: s.partition, From: from, To: s.at, Clamped: clamped})
		}
	}
	return plan, nil
}

// idleGroup describes a group whose offsets can be changed. With mayBeNew, a missing one is an empty classic group.
func (c *Client) idleGroup(ctx context.Context, id string, mayBeNew bool) (_ *Group, isNew bool, _ error) {
	g, err := c.Group(ctx, id)
	switch {
	case mayBeNew && errors.Is(err, protocol.ErrGroupIDNotFound):
		return &Group{GroupSummary: GroupSummary{Type: ClassicGroup}}, true, nil
	case err != nil:
		return nil, false, err
	case mayBeNew && g.isMisplaced():
		return &Group{GroupSummary: GroupSummary{Type: g.Type}}, false, nil
	case g.incomplete != nil:
		return nil, false, about("group", id, g.incomplete)
	case len(g.Members) > 0:
		return nil, false, about("group", id, refusal(protocol.ErrNonEmptyGroup, new(fmt.Sprintf("it is %s, with %d member(s)", g.State, len(g.Members)))))
	}
	return g, false, nil
}

// isMisplaced reports whether a broker lists the group, but its coordinator lacks it. That happens after partitions
// were added to __consumer_offsets.
func (g *Group) isMisplaced() bool {
	return g.incomplete != nil && protocol.CodeOf(convert(g.incomplete, "")) == protocol.ErrGroupIDNotFound
}

// committed returns the offsets that the group has.
func (g *Group) committed() map[topicIndex]int64 {
	offsets := make(map[topicIndex]int64)
	for _, p := range g.Partitions {
		if p.Offset >= 0 {
			offsets[topicIndex{p.Topic, p.Partition}] = p.Offset
		}
	}
	return offsets
}

// ResetOffsets commits a plan. The coordinator refuses it if a member has joined since.
func (c *Client) ResetOffsets(ctx context.Context, plan *OffsetPlan) error {
	if err := c.checkTopicIDs(ctx, plan); err != nil {
		return err
	}
	var offsets kadm.Offsets
	for _, change := range plan.Changes {
		offsets.Add(kadm.Offset{Topic: change.Topic, Partition: change.Partition, At: change.To, LeaderEpoch: -1, Metadata: change.Metadata})
	}
	return c.run(ctx, func(ctx context.Context) error {
		if plan.Type != ShareGroup {
			err := c.adm.CommitAllOffsets(ctx, plan.Group, offsets)
			if errors.Is(err, kerr.UnknownMemberID) {
				err = refusal(protocol.ErrNonEmptyGroup, new("a member has joined"))
			}
			return about("group", plan.Group, err)
		}
		return about("group", plan.Group, alterShareOffsets(ctx, c.kgo, plan.Group, offsets))
	})
}

func (p *OffsetPlan) noteTopicIDs(topics map[string]topicMetadata) {
	p.topicIDs = make(map[string]string)
	for name, t := range topics {
		if id := topicID(t); id != "" {
			p.topicIDs[name] = id
		}
	}
}

// checkTopicIDs refuses a plan whose topic has been created again while it awaited its confirmation.
// The group would skip the first records of the new topic.
func (c *Client) checkTopicIDs(ctx context.Context, plan *OffsetPlan) error {
	topics, err := c.topicsByName(ctx, slices.Collect(maps.Keys(plan.topicIDs)))
	for name, planned := range plan.topicIDs {
		if id := topicID(topics[name]); err == nil && id != "" && id != planned {
			return fmt.Errorf("topic %q has been deleted and created again since the reset was planned, so nothing was reset; plan it again", name)
		}
	}
	return err
}
