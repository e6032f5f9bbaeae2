package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/klamm/klamm/protocol"
)

// SaveOffsets returns the offsets of groups, which may have members. It fails unless it has them all.
func (c *Client) SaveOffsets(ctx context.Context, ids ...string) (*SavedOffsets, error) {
	if len(ids) == 0 {
		return nil, errors.New("no group was named")
	}
	groups, err := c.DescribeGroups(ctx, ids...)
	if err != nil {
		return nil, err
	}
	saved := &SavedOffsets{Version: 1, Time: time.Now().UTC().Truncate(time.Second)}
	var names []string
	for _, g := range groups {
		if g.incomplete != nil {
			return nil, about("group", g.ID, g.incomplete)
		}
		own := SavedGroup{ID: g.ID, Type: g.Type, Partitions: []SavedOffset{}, Members: len(g.Members)}
		for _, p := range g.Partitions {
			if p.Offset >= 0 {
				own.Partitions = append(own.Partitions, SavedOffset{Topic: p.Topic, Partition: p.Partition, Offset: p.Offset, Metadata: g.metadata[topicIndex{p.Topic, p.Partition}]})
				names = append(names, p.Topic)
			}
		}
		saved.Groups = append(saved.Groups, own)
	}
	topics, err := c.topicsByName(ctx, names)
	if err != nil {
		return nil, err
	}
	for _, g := range saved.Groups {
		for i, o := range g.Partitions {
			g.Partitions[i].TopicID = topicID(topics[o.Topic])
		}
	}
	return saved, nil
}

// topicsByName is metadataByName as an operation with its own timeout.
func (c *Client) topicsByName(ctx context.Context, names []string) (map[string]topicMetadata, error) {
	return call(ctx, c, func(ctx context.Context) (map[string]topicMetadata, error) { return c.metadataByName(ctx, names) })
}

// metadataByName returns the metadata of topics, each of which may have an error. Names may repeat.
func (c *Client) metadataByName(ctx context.Context, names []string) (map[string]topicMetadata, error) {
	if len(names) == 0 {
		return nil, nil
	}
	resp, err := c.metadata(ctx, slices.Compact(slices.Sorted(slices.Values(names)))...)
	if err != nil {
		return nil, err
	}
	topics := make(map[string]topicMetadata)
	for _, t := range resp.Topics {
		topics[text(t.Topic)] = t
	}
	return topics, nil
}

// topicID is empty for a topic that is missing or has no ID.
func topicID(t topicMetadata) string {
	if t.TopicID == protocol.ZeroUUID {
		return ""
	}
	return protocol.UUID(t.TopicID).String()
}

// OffsetRestore says which saved offsets a group should get.
type OffsetRestore struct {
	Group string
	From  SavedGroup
	// Topics maps topics to their partitions, or to nil for all. Without topics, all saved offsets apply.
	Topics map[string][]int32
	// IgnoreTopicIDs accepts a topic whose ID differs from the saved one.
	IgnoreTopicIDs bool
}

// PlanOffsetRestore is PlanOffsetReset for saved offsets. The group need not exist. It keeps its
// offsets in the other partitions. Partitions that do not exist are left out, and named in the plan.
func (c *Client) PlanOffsetRestore(ctx context.Context, r OffsetRestore) (*OffsetPlan, error) {
	wanted, err := r.selected()
	if err != nil {
		return nil, err
	}
	g, isNew, err := c.idleGroup(ctx, r.Group, true)
	if err != nil {
		return nil, err
	}
	plan := &OffsetPlan{Group: r.Group, Type: g.Type, NewGroup: isNew}
	if isNew && r.From.Type == ShareGroup {
		plan.Type = ShareGroup // a commit would create a consumer group, which share consumers cannot join
	}
	spans, err := c.savedSpans(ctx, r, wanted, plan)
	if err != nil {
		return nil, err
	}
	committed := g.committed()
	for _, o := range wanted {
		s, exists := spans[o.key()]
		if !exists {
			continue
		}
		change := OffsetChange{Topic: o.Topic, Partition: o.Partition, From: -1, To: s.clamp(o.Offset), Metadata: o.Metadata}
		if from, ok := committed[o.key()]; ok {
			change.From = from
		}
		if change.To != o.Offset {
			change.Clamped, change.Saved = true, new(o.Offset)
		}
		plan.Changes = append(plan.Changes, change)
		delete(committed, o.key())
	}
	if len(plan.Changes) == 0 {
		return nil, fmt.Errorf("group %q gets none of the saved offsets: %s", r.Group, plan.Skipped[0])
	}
	plan.Warnings = r.warnings(plan, len(committed))
	return plan, nil
}

// selected returns the saved offsets within the topics, sorted.
func (r OffsetRestore) selected() ([]SavedOffset, error) {
	wanted := slices.DeleteFunc(slices.Clone(r.From.Partitions), func(o SavedOffset) bool { return !selects(r.Topics, o.key()) })
	slices.SortFunc(wanted, func(a, b SavedOffset) int { return a.key().compare(b.key()) })
	found := make(map[string][]int32)
	for _, o := range wanted {
		found[o.Topic] = append(found[o.Topic], o.Partition)
	}
	source := cmp.Or(r.From.ID, r.Group)
	for _, topic := range slices.Sorted(maps.Keys(r.Topics)) {
		if missing := idsWithout(r.Topics[topic], found[topic]); len(missing) > 0 {
			return nil, fmt.Errorf("the offsets of group %q have none in %s", source, topicIndex{topic, missing[0]})
		} else if len(found[topic]) == 0 {
			return nil, fmt.Errorf("the offsets of group %q have none in topic %q", source, topic)
		}
	}
	if len(wanted) == 0 {
		return nil, fmt.Errorf("group %q has no offsets", source)
	}
	return wanted, nil
}

// savedSpans returns the range of each wanted partition that exists, and adds the others to the plan.
func (c *Client) savedSpans(ctx context.Context, r OffsetRestore, wanted []SavedOffset, plan *OffsetPlan) (map[topicIndex]span, error) {
	var names []string
	for _, o := range wanted {
		names = append(names, o.Topic)
	}
	topics, err := c.topicsByName(ctx, names)
	if err != nil {
		return nil, err
	}
	plan.noteTopicIDs(topics)
	existing := make(map[string][]int32)
	for _, o := range wanted {
		t := topics[o.Topic]
		switch code, id := protocol.Error(t.ErrorCode), topicID(t); {
		case code == protocol.ErrUnknownTopicOrPartition:
			plan.Skipped = append(plan.Skipped, fmt.Sprintf("topic %q does not exist", o.Topic))
		case code != protocol.None:
			return nil, about("topic", o.Topic, refusal(code, nil))
		case o.TopicID != "" && id != "" && id != o.TopicID && !r.IgnoreTopicIDs:
			return nil, fmt.Errorf("topic %q has the ID %s, but its offsets were saved from the ID %s, so it was created again, or this is another cluster. "+
				"If its records have kept their offsets, as after klamm backup restore, pass --ignore-topic-ids; otherwise choose the other topics with --topic", o.Topic, id, o.TopicID)
		case int(o.Partition) >= len(t.Partitions):
			plan.Skipped = append(plan.Skipped, fmt.Sprintf("topic %q has only %d partition(s)", o.Topic, len(t.Partitions)))
		default:
			existing[o.Topic] = append(existing[o.Topic], o.Partition)
		}
	}
	plan.Skipped = slices.Compact(plan.Skipped)
	ranges := make(map[topicIndex]span)
	if len(existing) == 0 {
		return ranges, nil
	}
	spans, err := c.spans(ctx, Selection{Topics: existing})
	for _, s := range spans {
		ranges[topicIndex{s.topic, s.partition}] = s
	}
	return ranges, err
}

// warnings takes the number of partitions in which the group keeps an offset of its own.
func (r OffsetRestore) warnings(plan *OffsetPlan, kept int) (warnings []string) {
	var before, beyond int
	for _, change := range plan.Changes {
		if change.Saved != nil {
			before, beyond = before+boolInt(*change.Saved < change.To), beyond+boolInt(*change.Saved > change.To)
		}
	}
	if before > 0 {
		warnings = append(warnings, fmt.Sprintf("%d saved offset(s) are before the start of their logs, so the records in between have been deleted", before))
	}
	if beyond > 0 {
		warnings = append(warnings, fmt.Sprintf("%d saved offset(s) are beyond the end of their logs, as if the topic had been created again; the group will skip all that these logs have now", beyond))
	}
	if r.From.Members > 0 {
		warnings = append(warnings, fmt.Sprintf("group %q has %d member(s), so its offsets may move on after the copy", r.From.ID, r.From.Members))
	}
	if r.From.Type == ShareGroup {
		warnings = append(warnings, "these are the start offsets of a share group, so records that were acknowledged above them will be delivered again")
	}
	if kept > 0 && len(r.Topics) == 0 {
		warnings = append(warnings, fmt.Sprintf("group %q keeps its offsets in %d other partition(s); klamm group delete-offsets deletes them", r.Group, kept))
	}
	return warnings
}

// OffsetsBefore returns the offsets that plans will replace. Restoring them undoes the plans, except
// in the partitions that have no offset yet.
func (c *Client) OffsetsBefore(ctx context.Context, plans ...*OffsetPlan) (*SavedOffsets, error) {
	var ids []string
	changed := make(map[groupPartition]bool)
	for _, plan := range plans {
		for _, change := range plan.Changes {
			changed[groupPartition{plan.Group, topicIndex{change.Topic, change.Partition}}] = true
		}
		if !plan.NewGroup {
			ids = append(ids, plan.Group)
		}
	}
	if len(ids) == 0 {
		return &SavedOffsets{Version: 1, Groups: []SavedGroup{}}, nil
	}
	saved, err := c.SaveOffsets(ctx, ids...)
	if err != nil {
		return nil, err
	}
	for i, g := range saved.Groups {
		saved.Groups[i].Partitions = slices.DeleteFunc(g.Partitions, func(o SavedOffset) bool { return !changed[groupPartition{g.ID, o.key()}] })
	}
	return saved, nil
}
