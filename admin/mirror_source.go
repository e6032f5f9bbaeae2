package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/cluster/mirrorgroups"
	"github.com/klamm/klamm/protocol"
)

// This file has what a promotion demands of its source, beyond an equal copy: that nothing uses the topics any more.

func errWrites(partitions []string) error {
	return fmt.Errorf("the source still gets writes to %s; stop its producers, and run the command again", grammar.Some(partitions))
}

// compare compares the promotion's topics with the source. It fails for a difference that forbids a promotion, apart
// from those kinds that the mirror may still mend, and if the source is in use or has changed since the plan began.
func (p *Promotion) compare(ctx context.Context, tolerated ...differenceKind) (*comparison, error) {
	var only []*MirrorTopic
	if !p.options.All {
		only = p.Topics
	}
	x, err := p.c.compareWithSource(ctx, p.source, p.status, p.status.definition, only)
	if err != nil {
		return nil, err
	}
	// A topic that the mirror has created since the last status looks like a name conflict, so the status is read again.
	if err := p.refresh(ctx); err != nil {
		return nil, err
	}
	isNew := func(t *MirrorTopic) bool { return !t.SourceDeleted && !p.selects(t.Name) }
	if p.options.All && slices.ContainsFunc(p.status.Topics, isNew) {
		return nil, errors.New("the mirror has found another topic on the source since the command began; run it again")
	}
	var obstacles []error
	for _, d := range x.differences {
		if d.kind == differenceKept && !slices.ContainsFunc(d.names, p.selects) {
			continue
		}
		if d.kind.stopsPromotion && !slices.Contains(tolerated, d.kind) {
			obstacles = append(obstacles, errors.New(d.text))
		}
	}
	if more := len(obstacles) - maxProblems; more > 0 {
		obstacles = append(obstacles[:maxProblems], fmt.Errorf("klamm mirror compare lists %d more problem(s)", more))
	}
	if len(obstacles) > 0 {
		return nil, errors.Join(obstacles...)
	}
	return x, cmp.Or(x.checkMembers(ctx), x.checkEnds(), x.checkUnchanged(p.quiet))
}

// checkEnds refuses a source with records that its consumers cannot read yet.
func (x *comparison) checkEnds() error {
	var open, unreplicated []string
	for _, t := range x.withFate(beingCopied) {
		for i, log := range t.logs {
			name := topicIndex{t.name, int32(i)}
			switch {
			case log.lastStable < log.highWatermark:
				open = append(open, name.String())
			case log.highWatermark < log.end:
				unreplicated = append(unreplicated, name.String())
			}
		}
	}
	switch {
	case len(open) > 0:
		return fmt.Errorf("the source has writes or open transactions in %s; stop its producers, and wait until their transactions end or time out", grammar.Some(open))
	case len(unreplicated) > 0:
		return fmt.Errorf("the source has writes in %s that its in-sync replicas do not all have yet; stop its producers, and check its brokers", grammar.Some(unreplicated))
	}
	return nil
}

// checkMembers refuses groups that still read the topics on the source.
func (x *comparison) checkMembers(ctx context.Context) error {
	topics, hasPosition := make(map[string]bool), make(map[string]bool)
	for _, t := range x.withFate(beingCopied) {
		topics[t.name] = true
	}
	for key := range x.sourceGroups.Positions {
		hasPosition[string(key.Group)] = true
	}
	if len(topics) == 0 {
		return nil
	}
	groups, err := x.source.activeGroups(ctx, x.sourceGroups.Groups)
	if err != nil {
		return onSource(err)
	}
	var active []string
	for _, g := range groups {
		if g.readsAnyOf(topics, hasPosition[g.ID]) {
			active = append(active, strconv.Quote(g.ID))
		}
	}
	if len(active) > 0 {
		return fmt.Errorf("these groups still have members on the source: %s; stop them, or move them to this cluster", grammar.Some(active))
	}
	return nil
}

// describedPerRequest limits the groups whose members one response has.
const describedPerRequest = 500

// activeGroups describes the members of the groups that may have some.
func (c *Client) activeGroups(ctx context.Context, listed []mirrorgroups.SourceGroup) (groups []*Group, _ error) {
	alike := make(map[GroupSummary][]*Group)
	for _, l := range listed {
		if l.State != "Empty" {
			kind := GroupSummary{Type: l.Type, Coordinator: l.Coordinator}
			g := &Group{GroupSummary: kind}
			g.ID = l.Name
			groups, alike[kind] = append(groups, g), append(alike[kind], g)
		}
	}
	for _, ofKind := range alike {
		for batch := range slices.Chunk(ofKind, describedPerRequest) {
			err := c.run(ctx, func(ctx context.Context) error {
				for i, err := range c.describeMembers(ctx, batch...) {
					if err != nil && !errors.Is(convert(err, ""), protocol.ErrGroupIDNotFound) {
						return about("group", batch[i].ID, err)
					}
				}
				return nil
			})
			if err != nil {
				return nil, err
			}
		}
	}
	return groups, nil
}

// readsAnyOf reports whether a member reads one of the topics. During a rebalance no member has partitions, so
// a position in the topics then shows that.
func (g *Group) readsAnyOf(topics map[string]bool, hasPosition bool) bool {
	isAssigned := false
	for _, m := range g.Members {
		for topic, partitions := range m.Assignment {
			if topics[topic] && len(partitions) > 0 {
				return true
			}
			isAssigned = isAssigned || len(partitions) > 0
		}
	}
	return len(g.Members) > 0 && !isAssigned && hasPosition
}

// highWatermarks returns those that the source has in the topics which are being copied.
func (x *comparison) highWatermarks() map[topicIndex]int64 {
	ends := make(map[topicIndex]int64)
	for _, t := range x.withFate(beingCopied) {
		for i, log := range t.logs {
			ends[topicIndex{t.name, int32(i)}] = log.highWatermark
		}
	}
	return ends
}

// sourceState is what must not change on the source during a promotion.
type sourceState struct {
	ends      map[topicIndex]int64
	positions mirrorgroups.Positions
}

// checkUnchanged refuses writes and commits since an earlier state, which may be nil. A consumer that assigns its own
// partitions, as Flink does, commits without being a member.
func (x *comparison) checkUnchanged(before *sourceState) error {
	if before == nil {
		return nil
	}
	var written []string
	for key, end := range x.highWatermarks() {
		if earlier, known := before.ends[key]; !known || earlier != end {
			written = append(written, key.String())
		}
	}
	if len(written) > 0 {
		slices.Sort(written)
		return errWrites(written)
	}
	var committed []string
	for _, group := range x.sourceGroups.Positions.Groups(before.lacks) {
		committed = append(committed, strconv.Quote(string(group)))
	}
	if len(committed) > 0 {
		return fmt.Errorf("these groups still commit offsets on the source: %s; stop them, or move them to this cluster", grammar.Some(committed))
	}
	return nil
}

func (s *sourceState) lacks(p mirrorgroups.Position) bool {
	earlier, known := s.positions[p.Key]
	return !known || earlier.Offset != p.Offset
}

// checkCopied compares a paused topic with the source.
func (s *sourceState) checkCopied(t *MirrorTopic) error {
	for _, part := range t.Partitions {
		name := topicIndex{t.Name, part.Partition}
		if end, known := s.ends[name]; !known || end != part.LogEndOffset {
			return fmt.Errorf("%s ends at offset %d here, but at %d on the source; stop the source's producers, and run the command again", name, part.LogEndOffset, end)
		}
		if part.OpenTransactions > 0 {
			return fmt.Errorf("%s has an open transaction here that the source has ended; run klamm mirror recopy, or abort the transaction with klamm mirror failover", name)
		}
	}
	return nil
}
