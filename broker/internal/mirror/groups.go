package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/internal/cluster/mirrorgroups"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// groups are those of both clusters, as one pass has read them.
type groups struct {
	topics mirrorgroups.TopicIDs
	here   *mirrorgroups.Local
	source *mirrorgroups.Source
}

// compareGroups reads both clusters, and does all that need not wait for a round.
func (s *syncer) compareGroups(ctx context.Context, img *metadata.Image, d mirrorstate.Definition, c cluster, topics []copiedTopic) (*groups, error) {
	g := &groups{make(mirrorgroups.TopicIDs), &mirrorgroups.Local{}, &mirrorgroups.Source{}}
	for _, t := range topics {
		// The groups of a topic that the source has deleted stay as they are, like its records.
		if _, err := c.topic(t.Name, t.state.SourceID); err == nil && t.state.TakesRounds() {
			g.topics[t.Name] = t.ID.String()
		}
	}
	mark := s.markLogStarts(ctx, img)
	var err error
	var conflicts, uncopied []mirrorstate.Problem
	if d.Groups != "" && len(g.topics) > 0 {
		s.readGroups(ctx, img, d, g)
		positionsErr := s.maintainPositions(ctx, img, g)
		uncopied, err = s.copyGroupConfigs(ctx, img, g)
		conflicts, uncopied = s.conflictProblems(g), append(uncopied, s.deniedGroups(g)...)
		err = cmp.Or(g.source.Err, positionsErr, err, s.checkPausedTopics(img, g))
	}
	if g.source.Err == nil {
		s.releaseLogStarts(ctx, img, mark, g)
	}
	s.update(func(f *findings) {
		f.groupConflicts, f.uncopiedGroups = conflicts, uncopied
	})
	return g, err
}

func (s *syncer) readGroups(ctx context.Context, img *metadata.Image, d mirrorstate.Definition, g *groups) {
	matches, _ := mirrorstate.Matcher(d.Groups) // the controller has checked it
	g.here = mirrorgroups.ReadLocal(ctx, s.localCluster(img), g.topics)
	g.source = mirrorgroups.ReadSource(ctx, s.sourceCluster(), mirrorgroups.Selection{
		Group: matches, Topic: func(name string) bool { return g.topics[name] != "" }, Known: g.here.Positions,
	})
	g.here = g.here.WithCoordinators(ctx, s.localCluster(img), g.source)
}

func (s *syncer) maintainPositions(ctx context.Context, img *metadata.Image, g *groups) error {
	leaders := sync.OnceValue(func() leaderReports { return s.askLeaders(ctx, img) })
	changes := g.here.Maintain(g.source, func(tp protocol.TopicPartition) int64 { return leaders()[tp].LogStartOffset })
	changes = slices.DeleteFunc(changes, func(c mirrorgroups.Change) bool {
		_, exists := img.Partition(c.TopicPartition())
		return !exists
	})
	return g.here.Write(ctx, s.localCluster(img), changes)
}

// differences returns the source's positions that this cluster lacks, or may lack.
func (g *groups) differences(img *metadata.Image) mirrorgroups.Positions {
	differing := make(mirrorgroups.Positions)
	for _, c := range g.here.Advance(g.source, g.source.Positions) {
		differing[c.Key] = g.source.Positions[c.Key]
	}
	for _, p := range g.source.Positions.Select(g.isUnknownHere) {
		differing[p.Key] = p
	}
	maps.DeleteFunc(differing, func(key mirrorgroups.Key, _ mirrorgroups.Position) bool { return !advances(img, key) })
	return differing
}

func (g *groups) isUnknownHere(p mirrorgroups.Position) bool { return !g.here.Knows(p.Group) }

// writePositions brings the groups to the positions of a round that has reached its ends.
func (s *syncer) writePositions(ctx context.Context, img *metadata.Image, reached mirrorgroups.Positions) error {
	g := s.groups
	failed := firstError{g.here.Write(ctx, s.localCluster(img), g.here.Advance(g.source, reached))}
	var commits []mirrorgroups.Change
	for _, p := range reached.Select(g.isUnknownHere) {
		if errors.Is(g.here.Err, mirrorgroups.ErrOutdated) && !p.Share {
			commits = append(commits, mirrorgroups.Change{Position: p})
		} else {
			failed.add(g.here.Err)
		}
	}
	for _, offsets := range mirrorgroups.ByGroup(commits) {
		if err := s.commit(ctx, img, offsets); err != nil {
			return fmt.Errorf("write the offsets of the group %.250q: %w", offsets[0].Group, err)
		}
	}
	return failed.err
}

// commit copies one group's offsets to a coordinator of release bfd54c24, so that a standby stays current during its upgrade.
func (s *syncer) commit(ctx context.Context, img *metadata.Image, offsets []mirrorgroups.Change) error {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group = string(offsets[0].Group)
	wire.Mirror.Set(&req.UnknownTags, nil)
	for _, o := range offsets {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != o.Topic {
			req.Topics = append(req.Topics, kmsg.OffsetCommitRequestTopic{Topic: o.Topic})
		}
		p := kmsg.NewOffsetCommitRequestTopicPartition()
		p.Partition, p.Offset, p.Metadata = o.Partition, o.Offset, new(string(o.Metadata))
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, p)
	}
	topic, exists := img.Topic(protocol.OffsetsTopic)
	if !exists {
		return protocol.ErrCoordinatorNotAvailable
	}
	shard, _ := topic.Partition(coordinator.PartitionOf(req.Group, topic.NumPartitions()))
	resp, err := s.link(shard.Leader).Request(ctx, wire.OffsetCommitByName{OffsetCommitRequest: req})
	if err != nil {
		return err
	}
	for _, t := range resp.(*kmsg.OffsetCommitResponse).Topics {
		for _, p := range t.Partitions {
			if code := protocol.Error(p.ErrorCode); code != protocol.None {
				return code
			}
		}
	}
	return nil
}

// configPause is the time between two readings of the source's group configs, for each group that had to be read.
// The response has every key of a group, so 10,000 groups are read only once a minute.
const configPause = 6 * time.Millisecond

func (s *syncer) copyGroupConfigs(ctx context.Context, img *metadata.Image, g *groups) (invalid []mirrorstate.Problem, _ error) {
	if !time.Now().Before(s.nextConfigs) {
		configs, err := g.source.ReadConfigs(ctx, s.sourceCluster())
		if err != nil {
			return nil, err
		}
		s.groupConfigs, s.nextConfigs = configs, time.Now().Add(time.Duration(len(configs.Values)+len(configs.Denied))*configPause)
	}
	missing := g.here.MissingConfigs(g.source, s.groupConfigs, func(group, key string) (string, bool) {
		return img.Config(metadata.Resource{Type: metadata.ResourceGroup, Name: group}, key)
	})
	return mirrorgroups.WriteConfigs(missing, func(change mirrorstate.Change) error { return s.send(ctx, change) })
}

// conflictProblems has one problem for each group in conflict.
func (s *syncer) conflictProblems(g *groups) (problems []mirrorstate.Problem) {
	for _, p := range mirrorgroups.FirstOfEachGroup(g.here.Conflicts(g.source)) {
		problems = append(problems, mirrorstate.Problem{Topic: p.Topic, Group: string(p.Group), Text: p.ConflictText(s.name)})
	}
	return problems
}

func (s *syncer) deniedGroups(g *groups) (problems []mirrorstate.Problem) {
	for _, group := range g.source.DeniedShareGroups(s.groupConfigs) {
		problems = append(problems, mirrorstate.Problem{Group: string(group), Text: fmt.Sprintf(
			"the configs of the share group %.250q are not copied; the mirror's user needs DescribeConfigs on it", group)})
	}
	for _, group := range g.here.Positions.Groups(func(p mirrorgroups.Position) bool { return g.source.Hidden[p.Group] && !p.IsOwn() }) {
		problems = append(problems, mirrorstate.Problem{Group: string(group), Text: fmt.Sprintf(
			"the group %.250q is no longer copied; give the mirror's user Describe on it, or delete it here", group)})
	}
	return problems
}

// checkPausedTopics fails the round for which a promotion by a command of release bfd54c24 waits, if a group is in conflict.
func (s *syncer) checkPausedTopics(img *metadata.Image, g *groups) error {
	for _, p := range g.here.Conflicts(g.source) {
		if mirrorstate.TopicOf(img, p.Topic).State == mirrorstate.Paused {
			return topicErrorf(p.Topic, "a group of %s is in conflict; run klamm mirror status of this release", p.Topic)
		}
	}
	return nil
}
