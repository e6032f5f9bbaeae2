package restore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/klamm/klamm/admin/internal/positions"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

const skipAdvice = "leave them out with --skip-group NAME or --skip-groups"

// Group is a group whose positions a plan writes.
type Group struct {
	ID         string `json:"id"`
	Share      bool   `json:"share"`
	Partitions int    `json:"partitions"`

	positions map[*Topic][]positions.Position
}

func (p *Plan) planGroups(ctx context.Context) error {
	if p.options.SkipGroups {
		p.omitf("the groups' positions (--skip-groups)")
		return nil
	}
	var sources []*point.Topic
	topics := make(map[string]*Topic)
	for _, t := range p.topicsIn(absent, loading) {
		sources, topics[t.Source] = append(sources, t.backup), t
	}
	all, warnings, err := p.readPositions(ctx, sources)
	if err != nil {
		return fmt.Errorf("%w; --skip-groups restores without positions", adviseVerify(err))
	}
	p.Warnings = append(p.Warnings, warnings...)
	for _, name := range p.options.SkipGroup {
		if !slices.ContainsFunc(all, func(at positions.Position) bool { return at.Group == name }) {
			p.warnf("--skip-group %q has no effect, because that group has no position in these topics", name)
		}
	}
	var g *Group
	var skipped []string
	for _, at := range all {
		t := topics[at.Topic]
		if slices.Contains(p.options.SkipGroup, at.Group) {
			skipped = append(skipped, at.Group)
			continue
		} else if at.Partition < 0 || int(at.Partition) >= t.Partitions {
			continue
		}
		at.Offset = at.OffsetIn(p.image)
		if !p.Atomic { // the group must not pass over the records that get the missing offsets
			at.Offset = min(at.Offset, t.backup.Partitions[at.Partition].End)
		}
		if g == nil || g.ID != at.Group || g.Share != at.Share {
			g = &Group{ID: at.Group, Share: at.Share, positions: make(map[*Topic][]positions.Position)}
			p.Groups = append(p.Groups, g)
		}
		g.Partitions, g.positions[t] = g.Partitions+1, append(g.positions[t], at)
	}
	if len(skipped) > 0 {
		p.omitf("the positions of %s (--skip-group)", grammar.Some(slices.Compact(skipped)))
	}
	if slices.ContainsFunc(p.Groups, func(g *Group) bool { return g.Share }) {
		p.omitf("share groups' delivery counts, and acknowledgements above their start offsets")
	}
	return p.cluster.retry(ctx, func() error { return p.checkGroups(ctx) })
}

func (p *Plan) readPositions(ctx context.Context, sources []*point.Topic) (_ []positions.Position, warnings []string, _ error) {
	if !p.options.AcceptMissing {
		return positions.Read(ctx, p.store.Backup, p.point, sources)
	}
	all, warnings, gaps, err := positions.Salvage(ctx, p.store.Backup, p.point, sources)
	p.notePositionGaps(gaps)
	return all, warnings, err
}

// checkGroups refuses the groups whose coordinators would not accept positions.
func (p *Plan) checkGroups(ctx context.Context) error {
	if len(p.Groups) == 0 {
		return nil
	}
	req := kmsg.NewPtrListGroupsRequest()
	wire.Proof.Set(&req.UnknownTags, nil)
	resp, err := req.RequestWith(ctx, p.cluster)
	if err != nil {
		return err
	}
	listed := make(map[string]kmsg.ListGroupsResponseGroup)
	for _, g := range resp.Groups {
		listed[g.Group] = g
	}
	var active, different []string
	for _, g := range p.Groups {
		switch l, ok := listed[g.ID]; {
		case !ok || l.GroupState == "Dead":
		case strings.EqualFold(l.GroupType, "share") != g.Share:
			different = append(different, strconv.Quote(g.ID))
		case l.GroupState != "Empty":
			active = append(active, strconv.Quote(g.ID))
		}
	}
	switch {
	case len(active) > 0:
		return fmt.Errorf("these groups have active members: %s; stop them, or %s", grammar.Some(active), skipAdvice)
	case len(different) > 0:
		return fmt.Errorf("these groups have another type than in the backup: %s; delete them, or %s", grammar.Some(different), skipAdvice)
	}
	return p.cluster.refused(resp.ErrorCode, nil, "list the groups")
}

// writePositions leaves out the topics that serve, in which a group may have moved on.
func (p *Plan) writePositions(ctx context.Context) error {
	writes, ctx := errgroup.WithContext(ctx)
	writes.SetLimit(parallelRequests)
	for _, g := range p.Groups {
		write := p.cluster.commitOffsets
		if g.Share {
			write = p.cluster.setStartOffsets
		}
		writes.Go(func() error {
			for t, all := range g.positions {
				if t.State != loading {
					continue
				}
				err := inChunks(ctx, p.cluster, all, func(ctx context.Context, chunk []positions.Position) error { return write(ctx, g.ID, t, chunk) })
				if err != nil {
					return fmt.Errorf("write the positions of group %q: %w; to do without them, %s", g.ID, err, skipAdvice)
				}
			}
			return nil
		})
	}
	return writes.Wait()
}

// commitOffsets writes no leader epochs, because those of the backup belong to another history.
func (c Cluster) commitOffsets(ctx context.Context, group string, t *Topic, all []positions.Position) error {
	topic := kmsg.OffsetCommitRequestTopic{Topic: t.Name, TopicID: t.id}
	for _, at := range all {
		topic.Partitions = append(topic.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: at.Partition, Offset: at.Offset, LeaderEpoch: -1, Metadata: &at.Metadata})
	}
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.Topics = group, append(req.Topics, topic)
	resp, err := req.RequestWith(ctx, c)
	if err != nil {
		return err
	}
	for _, topic := range resp.Topics {
		for _, r := range topic.Partitions {
			if protocol.Error(r.ErrorCode) == protocol.ErrUnknownMemberID {
				return c.Refusal(protocol.ErrNonEmptyGroup, new("a member has joined"))
			}
			err = cmp.Or(err, c.refused(r.ErrorCode, nil, "%s-%d", t.Name, r.Partition))
		}
	}
	return err
}

func (c Cluster) setStartOffsets(ctx context.Context, group string, t *Topic, all []positions.Position) error {
	topic := kmsg.AlterShareGroupOffsetsRequestTopic{Topic: t.Name}
	for _, at := range all {
		topic.Partitions = append(topic.Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: at.Partition, StartOffset: at.Offset})
	}
	resp, err := (&kmsg.AlterShareGroupOffsetsRequest{GroupID: group, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{topic}}).RequestWith(ctx, c)
	if err != nil {
		return err
	}
	err = c.Refusal(protocol.Error(resp.ErrorCode), resp.ErrorMessage)
	for _, topic := range resp.Topics {
		for _, r := range topic.Partitions {
			err = cmp.Or(err, c.refused(r.ErrorCode, r.ErrorMessage, "%s-%d", t.Name, r.Partition))
		}
	}
	return err
}
