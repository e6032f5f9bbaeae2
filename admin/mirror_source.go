package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

// sourceState is what the source has of the topics that a promotion closes.
type sourceState struct {
	ends map[topicIndex]int64
	// groups are the copied groups that have offsets in these topics.
	groups map[string]sourceGroup
}

type sourceGroup struct {
	share   bool
	offsets map[topicIndex]int64
}

func errWrites(partitions []string) error {
	return fmt.Errorf("the source still gets writes to %s; stop its producers, and run the command again", some(partitions))
}

// readSource returns the source's state, unless that forbids a promotion.
func (p *Promotion) readSource(ctx context.Context) (*sourceState, error) {
	if err := p.checkAllAreHere(ctx); err != nil {
		return nil, err
	}
	s, names := &sourceState{make(map[topicIndex]int64), make(map[string]sourceGroup)}, []string{}
	for _, t := range p.copying() {
		names = append(names, t.Name)
	}
	if len(names) == 0 {
		return s, nil
	}
	// The groups come first, so that the ends are the newest evidence.
	if err := p.readGroups(ctx, s, names); err != nil {
		return nil, err
	}
	found, err := p.source.topicsByName(ctx, names)
	if err != nil {
		return nil, onSource(err)
	}
	var topics []topicMetadata
	for _, t := range p.copying() {
		if err := t.checkSourceTopic(found[t.Name]); err != nil {
			return nil, err
		}
		if there := len(found[t.Name].Partitions); there != len(t.Partitions) {
			return nil, fmt.Errorf("topic %s has %d partitions on the source, and %d here; the mirror adds new ones within seconds, so check klamm mirror status and try again", t.Name, there, len(t.Partitions))
		}
		topics = append(topics, found[t.Name])
	}
	stable, ends := p.source.listOffsets(ctx, latestTimestamp, true, topics...), p.source.listOffsets(ctx, latestTimestamp, false, topics...)
	var open []string
	for _, key := range slices.SortedFunc(maps.Keys(ends), topicIndex.compare) {
		if err := cmp.Or(ends[key].err, stable[key].err); err != nil {
			return nil, onSource(fmt.Errorf("the end of %s is unknown: %w", key, err))
		}
		if s.ends[key] = ends[key].offset; stable[key].offset < ends[key].offset {
			open = append(open, key.String())
		}
	}
	if len(open) > 0 {
		return nil, fmt.Errorf("the source has writes or open transactions in %s; stop its producers, and wait until their transactions end or time out", some(open))
	}
	return s, nil
}

// checkSourceTopic refuses a topic of the source that is not the one that was copied.
func (t *MirrorTopic) checkSourceTopic(there topicMetadata) error {
	const advice = "keep the copy as it is with klamm mirror failover, or delete it"
	switch code := protocol.Error(there.ErrorCode); {
	case there.Topic == nil || code == protocol.ErrUnknownTopicOrPartition:
		return fmt.Errorf("the source no longer has the topic %s; %s", t.Name, advice)
	case code != protocol.None:
		return onSource(about("topic", t.Name, refusal(code, nil)))
	case t.sourceID != "" && topicID(there) != t.sourceID:
		return fmt.Errorf("topic %s was created again on the source; %s", t.Name, advice)
	}
	return nil
}

// checkAllAreHere refuses to end the search for topics while the source has one that the promotion would leave behind.
func (p *Promotion) checkAllAreHere(ctx context.Context) error {
	if !p.options.All || p.status.TopicPattern == "" {
		return nil
	}
	there, err := p.source.matchingTopics(ctx, p.status.TopicPattern)
	if err != nil {
		return onSource(err)
	}
	here, err := p.c.matchingTopics(ctx, p.status.TopicPattern)
	if err != nil {
		return err
	}
	handled := make(map[string]bool)
	for _, t := range here.Topics {
		handled[text(t.Topic)] = slices.Contains(p.status.Conflicts, text(t.Topic))
	}
	for _, t := range p.Topics {
		handled[t.Name] = true
	}
	var missing []string
	for _, t := range there.Topics {
		if !handled[text(t.Topic)] {
			missing = append(missing, text(t.Topic))
		}
	}
	if len(missing) > 0 {
		return fmt.Errorf("these topics of the source match the pattern, but are not mirrored yet: %s; check klamm mirror status and try again, or name the topics to promote", some(missing))
	}
	return nil
}

// readGroups refuses groups that still read the topics, whose names are sorted.
func (p *Promotion) readGroups(ctx context.Context, s *sourceState, topics []string) error {
	listed, err := p.source.matchingGroups(ctx, p.status.GroupPattern)
	if err != nil {
		return onSource(fmt.Errorf("list the groups: %w", err))
	}
	groups, err := p.source.DescribeListedGroups(ctx, listed)
	if err != nil {
		return onSource(err)
	}
	var active []string
	for _, g := range groups {
		if g.incomplete != nil && !errors.Is(convert(g.incomplete, ""), protocol.ErrGroupIDNotFound) {
			return onSource(about("group", g.ID, g.incomplete))
		}
		offsets, reads := groupUse(g, topics)
		if reads {
			active = append(active, strconv.Quote(g.ID))
		}
		if len(offsets) > 0 {
			s.groups[g.ID] = sourceGroup{g.Type == ShareGroup, offsets}
		}
	}
	if len(active) > 0 {
		return fmt.Errorf("these groups still have members on the source: %s; stop them, or move them to this cluster", some(active))
	}
	return nil
}

// groupUse returns a group's offsets in the topics, and whether a member reads one of them. During a
// rebalance no member has partitions, so the offsets show what the group reads.
func groupUse(g *Group, topics []string) (offsets map[topicIndex]int64, reads bool) {
	offsets, assigned := make(map[topicIndex]int64), false
	for _, part := range g.Partitions {
		assigned = assigned || len(part.Members) > 0
		if _, selected := slices.BinarySearch(topics, part.Topic); !selected {
			continue
		}
		reads = reads || len(part.Members) > 0
		if part.Offset >= 0 {
			offsets[topicIndex{part.Topic, part.Partition}] = part.Offset
		}
	}
	return offsets, reads || len(g.Members) > 0 && !assigned && len(offsets) > 0
}

// checkSourceUnchanged refuses writes and commits since the plan. A consumer that assigns its own
// partitions, as Flink does, commits without being a member.
func (p *Promotion) checkSourceUnchanged(ctx context.Context) error {
	now, err := p.readSource(ctx)
	if err != nil {
		return err
	}
	var written, committed []string
	for _, key := range slices.SortedFunc(maps.Keys(now.ends), topicIndex.compare) {
		if end, known := p.quiet.ends[key]; !known || end != now.ends[key] {
			written = append(written, key.String())
		}
	}
	if len(written) > 0 {
		return errWrites(written)
	}
	for _, id := range slices.Sorted(maps.Keys(now.groups)) {
		for key, offset := range now.groups[id].offsets {
			if before, known := p.quiet.groups[id].offsets[key]; !known || before != offset {
				committed = append(committed, strconv.Quote(id))
				break
			}
		}
	}
	if len(committed) > 0 {
		return fmt.Errorf("these groups still commit offsets on the source: %s; stop them, or move them to this cluster", some(committed))
	}
	return p.checkRetention(ctx)
}

// checkRetention refuses a topic that could delete records which the source keeps. Retention begins
// with the promotion, and the mirror may not have been able to copy the source's configs.
func (p *Promotion) checkRetention(ctx context.Context) error {
	var topics []ConfigResource
	for _, t := range p.copying() {
		topics = append(topics, TopicResource(t.Name))
	}
	read := func(c *Client) (map[ConfigResource][]ConfigEntry, error) {
		return call(ctx, c, func(ctx context.Context) (map[ConfigResource][]ConfigEntry, error) {
			return describeConfigs(ctx, c.configNode(), topics, "cleanup.policy", "delete.retention.ms", "retention.bytes", "retention.ms")
		})
	}
	there, err := read(p.source)
	if err != nil {
		return onSource(err)
	}
	here, err := read(p.c)
	if err != nil {
		return err
	}
	for _, t := range topics {
		if err := compareRetention(here[t], there[t]); err != nil {
			return fmt.Errorf("topic %s has %w; the mirror copies configs within seconds, or klamm mirror status says why it cannot", t.Name, err)
		}
	}
	return nil
}

// compareRetention names the first config with another value. Sources format lists in their own ways.
func compareRetention(here, there []ConfigEntry) error {
	for _, theirs := range there {
		for _, own := range here {
			if own.Name == theirs.Name && theirs.Value != nil && strings.ReplaceAll(text(own.Value), " ", "") != strings.ReplaceAll(*theirs.Value, " ", "") {
				return fmt.Errorf("%s=%s here, but %.100q on the source", own.Name, text(own.Value), *theirs.Value)
			}
		}
	}
	return nil
}

// checkCopied compares a paused topic with the source.
func (s *sourceState) checkCopied(t *MirrorTopic) error {
	for _, part := range t.Partitions {
		name := topicIndex{t.Name, part.Partition}
		if end, known := s.ends[name]; !known || end != part.LogEndOffset {
			return fmt.Errorf("%s ends at offset %d here, but at %d on the source; stop the source's producers, and run the command again", name, part.LogEndOffset, end)
		}
		if part.OpenTransactions > 0 {
			return fmt.Errorf("%s has an open transaction here that the source has ended; delete the topic here to copy it again, or abort the transaction with klamm mirror failover", name)
		}
	}
	return nil
}

// copyShareOffsets sets the start offsets of share groups. It never rewinds a group that has moved here.
func (p *Promotion) copyShareOffsets(ctx context.Context) error {
	for _, id := range slices.Sorted(maps.Keys(p.quiet.groups)) {
		if !p.quiet.groups[id].share {
			continue
		}
		err := p.c.run(ctx, func(ctx context.Context) error { return p.c.raiseStartOffsets(ctx, id, p.quiet.groups[id].offsets) })
		if errors.Is(err, protocol.ErrNonEmptyGroup) {
			p.warnf("share group %q has members here, so its start offsets are not copied", id)
		} else if err != nil {
			return fmt.Errorf("copy the start offsets of share group %q: %w", id, err)
		}
	}
	return nil
}

func (c *Client) raiseStartOffsets(ctx context.Context, group string, offsets map[topicIndex]int64) error {
	described, err := c.adm.DescribeShareGroupOffsets(ctx, group)
	if err := convert(cmp.Or(err, described[group].Err), ""); err != nil && !errors.Is(err, protocol.ErrGroupIDNotFound) {
		return err
	}
	req := &kmsg.AlterShareGroupOffsetsRequest{GroupID: group}
	for _, key := range slices.SortedFunc(maps.Keys(offsets), topicIndex.compare) {
		if own, ok := described[group].Offsets[key.topic][key.partition]; ok && own.StartOffset >= offsets[key] {
			continue
		}
		if len(req.Topics) == 0 || req.Topics[len(req.Topics)-1].Topic != key.topic {
			req.Topics = append(req.Topics, kmsg.AlterShareGroupOffsetsRequestTopic{Topic: key.topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: key.partition, StartOffset: offsets[key]})
	}
	if len(req.Topics) == 0 {
		return nil
	}
	resp, err := req.RequestWith(ctx, c.kgo)
	if err != nil {
		return err
	}
	err = refusal(protocol.Error(resp.ErrorCode), resp.ErrorMessage)
	for _, t := range resp.Topics {
		for _, r := range t.Partitions {
			err = cmp.Or(err, about("topic", t.Topic, refusal(protocol.Error(r.ErrorCode), r.ErrorMessage)))
		}
	}
	return err
}
