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
	g, err := c.Group(ctx, r.Group)
	isNew := errors.Is(err, protocol.ErrGroupIDNotFound) && len(r.Topics) > 0
	switch {
	case isNew:
		g = &Group{GroupSummary: GroupSummary{Type: ClassicGroup}}
	case err != nil:
		return nil, err
	case g.incomplete != nil:
		return nil, about("group", r.Group, g.incomplete)
	case len(g.Members) > 0:
		return nil, about("group", r.Group, refusal(protocol.ErrNonEmptyGroup, new(fmt.Sprintf("it is %s, with %d member(s)", g.State, len(g.Members)))))
	}
	committed, topics := make(map[topicIndex]int64), make(map[string][]int32)
	for _, p := range g.Partitions {
		if p.Offset >= 0 {
			committed[topicIndex{p.Topic, p.Partition}] = p.Offset
			topics[p.Topic] = append(topics[p.Topic], p.Partition)
		}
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
			clamped := isOffset && wanted != s.at || position.inFuture() && s.at == s.end
			plan.Changes = append(plan.Changes, OffsetChange{Topic: topic, Partition: s.partition, From: from, To: s.at, Clamped: clamped})
		}
	}
	return plan, nil
}

// ResetOffsets commits a plan. The coordinator refuses it if a member has joined since.
func (c *Client) ResetOffsets(ctx context.Context, plan *OffsetPlan) error {
	var offsets kadm.Offsets
	for _, change := range plan.Changes {
		offsets.AddOffset(change.Topic, change.Partition, change.To, -1)
	}
	return c.run(ctx, func(ctx context.Context) error {
		if plan.Type != ShareGroup {
			err := c.adm.CommitAllOffsets(ctx, plan.Group, offsets)
			if errors.Is(err, kerr.UnknownMemberID) {
				err = refusal(protocol.ErrNonEmptyGroup, new("a member has joined"))
			}
			return about("group", plan.Group, err)
		}
		results, err := c.adm.AlterShareGroupOffsets(ctx, plan.Group, offsets)
		for _, change := range plan.Changes {
			err = cmp.Or(err, results[change.Topic][change.Partition])
		}
		return about("group", plan.Group, err)
	})
}
