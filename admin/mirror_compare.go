package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/cluster/mirrorgroups"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/protocol"
)

// MirrorComparison says how a mirror's cluster differs from its source, and what the mirror leaves out. It does not
// read records; VerifyMirror does that. The plans of a mirror and of a promotion have its differences as warnings.
type MirrorComparison struct {
	Mirror string          `json:"mirror"`
	Topics []ComparedTopic `json:"topics"`
	// Groups counts the source's groups that have a position in a topic which is being copied. GroupsBehind counts
	// those whose copy is older, as it usually is for a running group.
	Groups       int                `json:"groups"`
	GroupsBehind int                `json:"groupsBehind"`
	Differences  []MirrorDifference `json:"differences"`

	compared *comparison
}

// ComparedTopic is a topic that a mirror has or selects. A cluster that lacks the topic has no partitions and no replicas.
type ComparedTopic struct {
	Name string `json:"name"`
	// State is that of a MirrorTopic, or empty if the mirror lacks the topic.
	State            string `json:"state"`
	SourcePartitions int    `json:"sourcePartitions"`
	Partitions       int    `json:"partitions"`
	SourceReplicas   int    `json:"sourceReplicas"`
	Replicas         int    `json:"replicas"`
	// OnlyOnSource counts the offsets from which consumers may get records only on the source. It is -1 if unknown.
	OnlyOnSource int64 `json:"onlyOnSource"`
	// SourceDeleted is that of the MirrorTopic.
	SourceDeleted bool `json:"sourceDeleted,omitempty"`
}

// MirrorDifference is one finding of a comparison.
type MirrorDifference struct {
	// Kind is one of the words that the reference on mirrors lists.
	Kind string `json:"kind"`
	// Names are the topics or the groups that it concerns. The text has only the first of many.
	Names []string `json:"names"`
	Text  string   `json:"text"`
	// Problem is set if the difference needs an operator. The others follow from a rule or a choice.
	Problem bool `json:"problem"`
}

// differenceKind says how much a difference weighs.
type differenceKind struct {
	name                      string
	isProblem, stopsPromotion bool
}

var (
	differenceLeftOut  = differenceKind{name: "left_out"}
	differenceOverride = differenceKind{name: "override"}
	differenceReplicas = differenceKind{name: "replicas"}
	differenceTiered   = differenceKind{name: "tiered"}
	differenceMoved    = differenceKind{name: "moved"}
	differenceDeleted  = differenceKind{name: "deleted"}
	differenceAccess   = differenceKind{name: "access"}

	// A promotion starts the retention of a kept topic, which may be the last copy. Only a failover warns of that.
	differenceKept = differenceKind{name: "deleted", stopsPromotion: true}

	differenceNameConflict = differenceKind{name: "name_conflict", isProblem: true}
	differenceOnlyOnSource = differenceKind{name: "only_on_source", isProblem: true}
	differenceConfig       = differenceKind{name: "config", isProblem: true}
	differenceGroupConfig  = differenceKind{name: "group_config", isProblem: true}

	differenceNotCreated    = differenceKind{name: "not_created", isProblem: true, stopsPromotion: true}
	differenceTopic         = differenceKind{name: "topic", isProblem: true, stopsPromotion: true}
	differenceRetention     = differenceKind{name: "retention", isProblem: true, stopsPromotion: true}
	differenceGroupConflict = differenceKind{name: "group_conflict", isProblem: true, stopsPromotion: true}
	differenceUnknown       = differenceKind{name: "unknown", isProblem: true, stopsPromotion: true}
)

// keptText describes the kept topics. Nobody can tell what the source had received when it deleted a topic.
const keptText = "the source has deleted these topics, and their copies may lack the last records"

type difference struct {
	kind  differenceKind
	names []string
	text  string
}

// comparison is one reading of both clusters.
type comparison struct {
	c, source *Client
	// mirror has no name and no topics before its creation. definition is the planned one.
	mirror     *Mirror
	definition mirrorstate.Definition
	// only has the topics to compare. If it is nil, the comparison covers all, and names what the mirror leaves out.
	only []*MirrorTopic

	there, here  *kmsg.MetadataResponse
	topics       []*topicPair // by name
	sourceGroups *mirrorgroups.Source
	groups       *mirrorgroups.Local
	// missingConfigs are the configs of the source's groups that are not copied yet.
	missingConfigs map[string]map[string]string
	differences    []difference
}

// ComparisonOptions say what CompareMirror compares.
type ComparisonOptions struct {
	Mirror string
	// Topics, if set, limits the comparison to these topics of the mirror, and to their groups.
	Topics []string
}

// CompareMirror compares the cluster with a mirror's source. It changes nothing.
func (c *Client) CompareMirror(ctx context.Context, source *Client, o ComparisonOptions) (*MirrorComparison, error) {
	m, err := c.mirrorOf(ctx, source, o.Mirror)
	var only []*MirrorTopic
	if err == nil && len(o.Topics) > 0 {
		only, err = m.selectTopics(o.Topics)
	}
	if err != nil {
		return nil, err
	}
	compared, err := c.compareWithSource(ctx, source, m, m.definition, only)
	if err != nil {
		return nil, err
	}
	return compared.result(), nil
}

// compareWithSource fails only if a cluster does not list its topics. Anything else that it cannot read is a difference.
func (c *Client) compareWithSource(ctx context.Context, source *Client, m *Mirror, d mirrorstate.Definition, only []*MirrorTopic) (*comparison, error) {
	x := &comparison{c: c, source: source, mirror: m, definition: d, only: only}
	var err error
	x.there, err = source.topicsToCompare(ctx, only)
	if err != nil {
		return nil, onSource(err)
	}
	x.here, err = c.topicsToCompare(ctx, only)
	if err != nil {
		return nil, err
	}
	x.pairTopics()
	x.readConfigs(ctx)
	x.compareGroups(ctx)
	x.readEnds(ctx) // after the groups, so that the ends are the newest evidence
	var kept []string
	for _, t := range x.topics {
		if t.there == nil && t.mirrored.SourceDeleted {
			kept = append(kept, t.name)
		} else {
			x.compareTopic(t)
		}
	}
	x.addList(differenceKept, kept, keptText+"; they stay read-only until you delete them, or run klamm mirror failover")
	for _, key := range slices.Sorted(maps.Keys(d.Overrides)) {
		x.add(differenceOverride, nil, "the mirror overrides the source's value in all topics with %s=%s", key, d.Overrides[key])
	}
	x.compareAccess(ctx)
	return x, ctx.Err()
}

func (x *comparison) add(kind differenceKind, names []string, format string, args ...any) {
	x.differences = append(x.differences, difference{kind, names, fmt.Sprintf(format, args...)})
}

// addList adds one difference for all names, unless there are none.
func (x *comparison) addList(kind differenceKind, names []string, text string) {
	if len(names) > 0 {
		x.add(kind, names, "%s: %s", text, grammar.Some(names))
	}
}

// compareAccess notes a move that would open the topics to everyone. The source's ACLs may be hidden, but
// a denial shows that it has an authorizer.
func (x *comparison) compareAccess(ctx context.Context) {
	onCluster := ACLFilter{ResourceType: kmsg.ACLResourceTypeCluster}
	if _, err := x.c.ACLs(ctx, onCluster); !errors.Is(err, protocol.ErrSecurityDisabled) {
		return
	}
	if acls, err := x.source.ACLs(ctx, ACLFilter{}); len(acls) > 0 || isDenial(err) {
		x.add(differenceAccess, nil, "the source has ACLs, but this cluster has no authorizer, so every client may use the copies; see docs/reference/authorization.md")
	}
}

// texts returns those of the differences, without some kinds.
func (x *comparison) texts(except ...differenceKind) (texts []string) {
	for _, d := range x.differences {
		if !slices.Contains(except, d.kind) {
			texts = append(texts, d.text)
		}
	}
	return texts
}

func (x *comparison) result() *MirrorComparison {
	r := &MirrorComparison{Mirror: x.definition.Name, Topics: []ComparedTopic{}, Differences: []MirrorDifference{}, compared: x}
	for _, t := range x.topics {
		r.Topics = append(r.Topics, t.summary())
	}
	for _, d := range x.differences {
		r.Differences = append(r.Differences, MirrorDifference{Kind: d.kind.name, Names: nonNil(d.names), Text: d.text, Problem: d.kind.isProblem})
	}
	r.Groups = len(x.sourceGroups.Positions.Groups(func(mirrorgroups.Position) bool { return true }))
	r.GroupsBehind = len(mirrorgroups.ByGroup(mirrorgroups.Sort(x.groups.Advance(x.sourceGroups, x.sourceGroups.Positions))))
	return r
}

// HasProblems reports whether a difference needs an operator.
func (r *MirrorComparison) HasProblems() bool {
	return slices.ContainsFunc(r.Differences, func(d MirrorDifference) bool { return d.Problem })
}
