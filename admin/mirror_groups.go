package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/cluster/mirrorgroups"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/protocol"
)

// groupCluster limits each request by itself, so that an operation may take longer for more groups.
func (c *Client) groupCluster(running []kmsg.MetadataResponseBroker, timeout time.Duration) mirrorgroups.Cluster {
	cluster := mirrorgroups.Cluster{With: func(_ context.Context, broker int32, use func(kmsg.Requestor) error) error {
		return use(c.brokerWithin(timeout, broker))
	}}
	for _, b := range running {
		cluster.Brokers = append(cluster.Brokers, b.NodeID)
	}
	return cluster
}

// withCoordinators repeats an operation on this cluster's groups while it fails, because coordinators move and load.
func (c *Client) withCoordinators(ctx context.Context, limit time.Duration, do func(mirrorgroups.Cluster) error) error {
	_, err := repeat(ctx, limit, func() (struct{}, error) {
		resp, err := metadataRequestWithoutTopics().RequestWith(ctx, timedRequestor{c})
		if err == nil {
			err = do(c.groupCluster(resp.Brokers, brokerTimeout))
		}
		return struct{}{}, err
	}, func(_ struct{}, err error) bool {
		lasting := []error{
			mirrorgroups.ErrOutdated, protocol.ErrClusterAuthorizationFailed, protocol.ErrGroupAuthorizationFailed,
			protocol.ErrNonEmptyGroup, protocol.ErrInconsistentGroupProtocol, protocol.ErrOffsetMetadataTooLarge,
		}
		return err == nil || slices.ContainsFunc(lasting, func(cause error) bool { return errors.Is(err, cause) })
	})
	return err
}

// localPositions returns what it could read within the limit. The result has the error.
func (c *Client) localPositions(ctx context.Context, limit time.Duration, topics []*MirrorTopic) *mirrorgroups.Local {
	here := &mirrorgroups.Local{}
	if len(topics) == 0 {
		return here
	}
	err := c.withCoordinators(ctx, limit, func(cluster mirrorgroups.Cluster) error {
		here = mirrorgroups.ReadLocal(ctx, cluster, topicIDs(topics))
		return here.Err
	})
	here.Err = err
	return here
}

func topicIDs(topics []*MirrorTopic) mirrorgroups.TopicIDs {
	ids := make(mirrorgroups.TopicIDs)
	for _, t := range topics {
		ids[t.Name] = t.id
	}
	return ids
}

// logStart is a mirrorgroups.LogStarts.
func (m *Mirror) logStart(tp protocol.TopicPartition) int64 {
	if t := m.topic(tp.Topic); t != nil && int(tp.Partition) < len(t.Partitions) {
		return max(t.Partitions[tp.Partition].LogStartOffset, 0)
	}
	return 0
}

func groupNames(groups []mirrorgroups.Text) []string {
	names := make([]string, len(groups))
	for i, group := range groups {
		names[i] = string(group)
	}
	return names
}

// compareGroups compares the groups of the topics that are being copied, or will be.
func (x *comparison) compareGroups(ctx context.Context) {
	selected := make(map[string]bool)
	var copied []*MirrorTopic
	for _, t := range x.withFate(toBeCreated, beingCopied) {
		selected[t.name] = true
		if t.fate == beingCopied {
			copied = append(copied, t.mirrored)
		}
	}
	x.groups, x.sourceGroups = &mirrorgroups.Local{}, &mirrorgroups.Source{}
	if x.definition.Groups == "" {
		x.add(differenceLeftOut, nil, "no group offsets are copied; --groups '.*' of klamm mirror create or alter copies all")
		return
	}
	matches, _ := mirrorstate.Matcher(x.definition.Groups) // the definition is valid
	source := x.source.groupCluster(x.there.Brokers, x.source.cfg.Timeout)
	x.groups = x.c.localPositions(ctx, brokerTimeout, copied)
	x.sourceGroups, _ = repeat(ctx, brokerTimeout, func() (*mirrorgroups.Source, error) { // the result has the error
		return mirrorgroups.ReadSource(ctx, source, mirrorgroups.Selection{
			Group: matches, Topic: func(name string) bool { return selected[name] }, Known: x.groups.Positions,
		}), nil
	}, func(s *mirrorgroups.Source, _ error) bool { return s.Err == nil })
	if len(selected) == 0 {
		return
	}
	x.comparePositions()
	x.compareGroupConfigs(ctx, source)
}

// movedText introduces the groups that have only committed here. No cluster can tell a move from a trial.
const movedText = "these groups have moved here, and keep their own positions (klamm mirror resolve --keep source takes a trial back)"

func (x *comparison) comparePositions() {
	here, there := x.groups, x.sourceGroups
	if there.Err != nil {
		x.add(differenceUnknown, nil, "some groups of the source are unknown: %v", there.Err)
	}
	if unknown := there.Positions.Groups(func(p mirrorgroups.Position) bool { return !here.Knows(p.Group) }); len(unknown) > 0 {
		x.add(differenceUnknown, groupNames(unknown), "the positions that %d group(s) have here are unknown: %v", len(unknown), here.Err)
	}
	for _, p := range mirrorgroups.FirstOfEachGroup(here.Conflicts(there)) {
		x.add(differenceGroupConflict, []string{string(p.Group)}, "%s", p.ConflictText(x.definition.Name))
	}
	x.addList(differenceGroupConflict, groupNames(here.OfAnotherType(there)),
		"these groups are share groups on only one cluster, so delete them here with klamm group delete")
	x.addList(differenceMoved, groupNames(here.Moved(there)), movedText)
	x.addList(differenceDeleted, groupNames(here.Positions.Groups(there.HasDeleted)),
		"the source has deleted positions of these groups; a promotion deletes their copies, and a failover keeps them")
	x.addList(differenceLeftOut, groupNames(slices.Sorted(maps.Keys(there.Hidden))), "these groups are left out, because the source hides them from the principal")
	x.addList(differenceLeftOut, there.Unselected, "these groups of the source are left out, because they do not match the pattern")
}

func (x *comparison) compareGroupConfigs(ctx context.Context, source mirrorgroups.Cluster) {
	theirs, sourceErr := x.sourceGroups.ReadConfigs(ctx, source)
	// A share group without configs on the source must have none here, either.
	names := groupNames(x.sourceGroups.Positions.Groups(func(p mirrorgroups.Position) bool { return p.Share }))
	for name, values := range theirs.Values {
		if len(values) > 0 {
			names = append(names, name)
		}
	}
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	ours, err := mirrorgroups.ReadConfigs(ctx, timedRequestor{x.c}, names)
	if err := cmp.Or(onSource(sourceErr), err); err != nil {
		x.add(differenceUnknown, nil, "%v", err)
		return
	}
	denied := slices.Compact(slices.Sorted(slices.Values(slices.Concat(theirs.Denied, ours.Denied))))
	x.addList(differenceLeftOut, denied, "the configs of these groups may differ, because reading them needs DescribeConfigs on the groups")
	for _, name := range denied {
		delete(theirs.Values, name)
		delete(ours.Values, name)
	}
	x.missingConfigs = x.groups.MissingConfigs(x.sourceGroups, theirs, func(group, key string) (string, bool) {
		value, isSet := ours.Values[group][key]
		return value, isSet
	})
	if x.mirror.Name != "" {
		x.addList(differenceGroupConfig, slices.Sorted(maps.Keys(x.missingConfigs)), "the configs of these groups are not copied yet")
	}
	own := slices.DeleteFunc(names, func(name string) bool {
		return x.missingConfigs[name] != nil || len(ours.Values[name]) == 0 || maps.Equal(ours.Values[name], theirs.Values[name])
	})
	x.addList(differenceLeftOut, own, "these groups keep configs here that they do not have on the source")
}

// ResolutionOptions say which position some groups keep in the topics of a mirror.
type ResolutionOptions struct {
	Mirror string
	Groups []string
	// KeepHere keeps what the groups have committed on this cluster. Otherwise they follow the source again.
	KeepHere bool
}

// Resolution ends the conflicts of groups that have used both clusters. It also takes back a trial.
type Resolution struct {
	Mirror    string             `json:"mirror"`
	KeepHere  bool               `json:"keepHere"`
	Positions []ResolvedPosition `json:"positions"`

	c       *Client
	topics  []*MirrorTopic
	changes []mirrorgroups.Change
}

// ResolvedPosition is a position that a group has set on the mirror's cluster.
type ResolvedPosition struct {
	Group     string `json:"group"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	// SourceOffset is the last one that the mirror could copy, or -1. Without one, the group goes to the log's start.
	SourceOffset int64 `json:"sourceOffset"`
}

// PlanResolution finds the groups' own positions. It needs no source, and changes nothing.
func (c *Client) PlanResolution(ctx context.Context, o ResolutionOptions) (*Resolution, error) {
	m, err := c.Mirror(ctx, o.Mirror)
	if err != nil {
		return nil, err
	}
	r := &Resolution{Mirror: m.Name, KeepHere: o.KeepHere, Positions: []ResolvedPosition{}, c: c}
	r.topics = slices.DeleteFunc(slices.Clone(m.Topics), func(t *MirrorTopic) bool { return !t.isCopying() })
	here := c.localPositions(ctx, brokerTimeout, r.topics)
	matches, _ := mirrorstate.Matcher(m.GroupPattern) // the controller has checked it
	for _, name := range slices.Compact(slices.Sorted(slices.Values(o.Groups))) {
		positions := here.Positions.Select(func(p mirrorgroups.Position) bool { return string(p.Group) == name })
		switch {
		case !here.Knows(mirrorgroups.Text(name)):
			return nil, here.Err
		case len(positions) == 0 || !matches(name):
			return nil, fmt.Errorf("mirror %s copies no position of the group %q; klamm mirror status names the groups in conflict", m.Name, name)
		}
		for _, p := range positions {
			if !p.IsOwn() {
				continue
			}
			if m.topic(p.Topic).in(mirrorstate.Paused) {
				return nil, fmt.Errorf("an unfinished promotion or failover has paused %s; run klamm mirror resume %s first", p.Topic, m.Name)
			}
			if p.InUse && !o.KeepHere {
				return nil, fmt.Errorf("the group %q has members that read %s on this cluster; stop them first", name, p.Topic)
			}
			r.changes = append(r.changes, p.Resolve(o.KeepHere, m.logStart))
			r.Positions = append(r.Positions, ResolvedPosition{name, p.Topic, p.Partition, p.Offset, p.SourceOffset})
		}
	}
	return r, nil
}

// Run writes the choice, and reads it back. A coordinator skips an offset while a transaction commits it.
func (r *Resolution) Run(ctx context.Context) error {
	pending := slices.Clone(r.changes)
	return r.c.withCoordinators(ctx, r.c.cfg.Timeout, func(cluster mirrorgroups.Cluster) error {
		before := mirrorgroups.ReadLocal(ctx, cluster, topicIDs(r.topics))
		if err := before.Write(ctx, cluster, pending); err != nil {
			return err
		}
		after := mirrorgroups.ReadLocal(ctx, cluster, topicIDs(r.topics))
		pending = slices.DeleteFunc(pending, func(c mirrorgroups.Change) bool {
			p, exists := after.Positions[c.Key]
			return exists && p.Standing != mirrorgroups.Conflict && p.IsOwn() == r.KeepHere
		})
		if len(pending) > 0 {
			return fmt.Errorf("the group %q is still in use on both clusters; stop it on one, and run the command again", pending[0].Group)
		}
		return nil
	})
}
