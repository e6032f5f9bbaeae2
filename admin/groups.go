package admin

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/klamm/klamm/protocol"
)

// The types of groups.
const (
	ClassicGroup  = "classic"
	ConsumerGroup = "consumer"
	ShareGroup    = "share"
	StreamsGroup  = "streams"
)

// Group is the state of a group of any type.
type Group struct {
	GroupSummary
	Assignor string        `json:"assignor"`
	Members  []GroupMember `json:"members"`
	// Partitions are those that have a committed offset or an owner.
	Partitions []GroupPartition `json:"partitions"`
	// Lag is the sum of the partitions' known lags.
	Lag int64 `json:"lag"`
	// PartitionsWithoutOffset counts the partitions of the group's topics that have had records, but
	// have no offset. Their lag is unknown, so Lag is a lower bound unless this is 0.
	PartitionsWithoutOffset int `json:"partitionsWithoutOffset"`
	// Problems say why parts of the description are missing.
	Problems []string `json:"problems"`
	// Access says whether a denial is among the reasons.
	Access GroupAccess `json:"-"`

	incomplete error                 // why members or offsets are missing
	metadata   map[topicIndex]string // of the commits
	authorized authorizedOperations
}

// Denies reports whether the principal is known to lack an operation on the group. It returns false if
// the coordinator has not said.
func (g *Group) Denies(operation kmsg.ACLOperation) bool { return g.authorized.denies(operation) }

// GroupMember is a member of a group.
type GroupMember struct {
	ID         string             `json:"id"`
	InstanceID string             `json:"instanceId,omitempty"`
	ClientID   string             `json:"clientId"`
	Host       string             `json:"host"`
	Assignment map[string][]int32 `json:"assignment"` // partitions by topic
}

// GroupPartition is a group's progress in one partition. Unknown numbers are -1.
type GroupPartition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// Offset is the committed offset, or a share group's start offset.
	Offset        int64    `json:"offset"`
	HighWatermark int64    `json:"highWatermark"`
	Lag           int64    `json:"lag"`
	Members       []string `json:"members"` // IDs of the owners; only share groups have several
}

// Group describes one group with its members and its lag.
func (c *Client) Group(ctx context.Context, id string) (*Group, error) {
	groups, err := c.DescribeGroups(ctx, id)
	if err != nil {
		return nil, err
	}
	return groups[0], nil
}

// DescribeGroups describes the given groups, which must exist. Without IDs, it describes all
// that Groups returns, and also returns its error.
func (c *Client) DescribeGroups(ctx context.Context, ids ...string) ([]*Group, error) {
	return call(ctx, c, func(ctx context.Context) ([]*Group, error) {
		if len(ids) == 0 {
			all, err := c.groups(ctx)
			return c.describeGroups(ctx, all), err
		}
		found, missing := c.findGroups(ctx, ids)
		if len(missing) > 0 {
			return nil, missing[0]
		}
		return c.describeGroups(ctx, found), nil
	})
}

// DescribeExistingGroups describes those of the groups that can be found, and returns an error for each other.
func (c *Client) DescribeExistingGroups(ctx context.Context, ids []string) (groups []*Group, missing []error, err error) {
	err = c.run(ctx, func(ctx context.Context) error {
		var found []GroupSummary
		found, missing = c.findGroups(ctx, ids)
		groups = c.describeGroups(ctx, found)
		return nil
	})
	return groups, missing, err
}

// findGroups looks up groups by their IDs. It waits long for a broker only if the others lack one of
// them, so that a frozen broker does not use up the time for describing the others' groups.
func (c *Client) findGroups(ctx context.Context, ids []string) (found []GroupSummary, missing []error) {
	brief, cancel := context.WithTimeout(ctx, c.briefTimeout())
	defer cancel()
	found, missing = c.findGroupsOnce(brief, ids)
	if len(missing) > 0 && brief.Err() != nil {
		return c.findGroupsOnce(ctx, ids)
	}
	return found, missing
}

func (c *Client) findGroupsOnce(ctx context.Context, ids []string) (found []GroupSummary, missing []error) {
	all, listErr := (&groupLister{c: c, wanted: ids}).list(ctx)
	for _, id := range ids {
		i, ok := searchGroup(all, id)
		switch {
		case ok:
			found = append(found, all[i])
		case listErr != nil:
			missing = append(missing, about("group", id, listErr))
		default:
			missing = append(missing, about("group", id, c.whyUnlisted(ctx, id)))
		}
	}
	return found, missing
}

// DescribeListedGroups describes groups that Groups has returned. One that has been deleted since is no error.
func (c *Client) DescribeListedGroups(ctx context.Context, listed []GroupSummary) ([]*Group, error) {
	return call(ctx, c, func(ctx context.Context) ([]*Group, error) { return c.describeGroups(ctx, listed), nil })
}

// groupConcurrency limits the groups that are described at once.
const groupConcurrency = 16

// groupState is a Group while it is being described.
type groupState struct {
	*Group
	partitions map[topicIndex]*GroupPartition
	missing    problems
	listedAt   time.Time // a time by which the coordinator had listed the group
}

func (g *groupState) partition(topic string, index int32) *GroupPartition {
	key := topicIndex{topic, index}
	if g.partitions[key] == nil {
		g.partitions[key] = &GroupPartition{Topic: topic, Partition: index, Offset: -1, HighWatermark: -1, Lag: -1, Members: []string{}}
	}
	return g.partitions[key]
}

func (c *Client) describeGroups(ctx context.Context, summaries []GroupSummary) []*Group {
	return c.describeGroupsWithin(ctx, summaries, nil)
}

// describeGroupsWithin does not ask for the members of a group to which the access is known to be limited.
func (c *Client) describeGroupsWithin(ctx context.Context, summaries []GroupSummary, access map[string]GroupAccess) []*Group {
	states, listedAt := make([]groupState, len(summaries)), time.Now()
	var running errgroup.Group
	running.SetLimit(groupConcurrency)
	for i, summary := range summaries {
		g := &states[i]
		g.Group, g.partitions = &Group{GroupSummary: summary, Members: []GroupMember{}}, make(map[topicIndex]*GroupPartition)
		g.listedAt = listedAt
		running.Go(func() error {
			g.Access = access[g.ID]
			c.fetchMembersAndOffsets(ctx, g)
			slices.SortFunc(g.Members, func(a, b GroupMember) int { return strings.Compare(a.ID, b.ID) })
			for _, m := range g.Members {
				for topic, indexes := range m.Assignment {
					for _, index := range indexes {
						p := g.partition(topic, index)
						p.Members = append(p.Members, m.ID)
					}
				}
			}
			return nil
		})
	}
	_ = running.Wait() // errors are each group's problems
	// The ends are read after the commits, so that a lag cannot be negative.
	ends, err := c.groupEnds(ctx, states)
	groups := make([]*Group, len(states))
	for i := range states {
		states[i].missing.add("high watermarks", err)
		groups[i] = states[i].finish(ends)
	}
	return groups
}

func (c *Client) fetchMembersAndOffsets(ctx context.Context, g *groupState) {
	if g.Access == WholeGroup {
		g.incomplete = c.repeatAfterFencing(func() error { return c.describeMembers(ctx, g.Group)[0] })
	}
	switch code := protocol.CodeOf(convert(g.incomplete, "")); code {
	case protocol.ErrGroupAuthorizationFailed:
		g.Access = OnlyListed
		g.missing.add("members or offsets", needsRights(code, "Describe on the group"))
	case protocol.ErrTopicAuthorizationFailed:
		g.Access = SomeTopics
		g.missing.add("members", needsRights(code, "Describe on all topics of the group"))
		g.missing.add("offsets", c.fetchOffsets(ctx, g))
	default:
		g.incomplete = cmp.Or(g.incomplete, c.fetchOffsets(ctx, g))
		g.missing.add("members or offsets", c.explainTimeout(g.incomplete))
	}
}

func (c *Client) fetchOffsets(ctx context.Context, g *groupState) error {
	if g.Type != ShareGroup {
		return c.fetchCommittedOffsets(ctx, g)
	}
	return fetchShareOffsets(ctx, c.kgo, g)
}

// fetchCommittedOffsets does not use kadm, which merges the topics that have no name.
func (c *Client) fetchCommittedOffsets(ctx context.Context, g *groupState) error {
	g.metadata = make(map[topicIndex]string)
	resp, err := c.offsetFetch(ctx, g.GroupSummary, g.listedAt)
	if err != nil {
		return err
	}
	for _, group := range resp.Groups { // franz-go fills Groups in all versions
		err = cmp.Or(err, kerr.ErrorForCode(group.ErrorCode), c.nameTopics(ctx, group.Topics))
		for _, t := range group.Topics {
			for _, p := range t.Partitions {
				err = cmp.Or(err, kerr.ErrorForCode(p.ErrorCode))
				if t.Topic != "" {
					g.partition(t.Topic, p.Partition).Offset = p.Offset
					g.metadata[topicIndex{t.Topic, p.Partition}] = text(p.Metadata)
				}
			}
		}
	}
	return cmp.Or(kerr.ErrorForCode(resp.ErrorCode), err)
}

// nameTopics looks up the names that an OffsetFetch v10 response lacks. franz-go takes them from
// its metadata cache, which a concurrent Metadata request can prune. It then leaves the name empty,
// and adds UNKNOWN_TOPIC_ID to the partitions.
func (c *Client) nameTopics(ctx context.Context, topics []kmsg.OffsetFetchResponseGroupTopic) error {
	req, unnamed := kmsg.NewPtrMetadataRequest(), make(map[[16]byte]*kmsg.OffsetFetchResponseGroupTopic)
	for i, t := range topics {
		if t.Topic == "" {
			req.Topics, unnamed[t.TopicID] = append(req.Topics, kmsg.MetadataRequestTopic{TopicID: t.TopicID}), &topics[i]
		}
	}
	if len(unnamed) == 0 {
		return nil
	}
	resp, err := req.RequestWith(ctx, c.kgo)
	if err != nil {
		return err
	}
	for _, found := range resp.Topics {
		t := unnamed[found.TopicID]
		if t == nil || text(found.Topic) == "" {
			continue
		}
		t.Topic = *found.Topic
		for i, p := range t.Partitions {
			if p.ErrorCode == kerr.UnknownTopicID.Code {
				t.Partitions[i].ErrorCode = 0
			}
		}
	}
	return nil
}

// groupEnds returns the high watermarks of the topics that the groups use. It marks the groups with a denied topic.
func (c *Client) groupEnds(ctx context.Context, groups []groupState) (map[topicIndex]listed, error) {
	topics := make(map[string]bool)
	for _, g := range groups {
		for key := range g.partitions {
			topics[key.topic] = true
		}
	}
	if len(topics) == 0 {
		return nil, nil
	}
	resp, err := c.metadata(ctx, slices.Collect(maps.Keys(topics))...)
	if err != nil {
		return nil, err
	}
	denied := make(map[string]bool)
	for _, t := range resp.Topics {
		denied[text(t.Topic)] = protocol.Error(t.ErrorCode) == protocol.ErrTopicAuthorizationFailed
	}
	for _, g := range groups {
		for key := range g.partitions {
			if denied[key.topic] {
				g.Access = SomeTopics
			}
		}
	}
	return c.listOffsets(ctx, latestTimestamp, false, resp.Topics...), nil
}

func (g *groupState) finish(ends map[topicIndex]listed) *Group {
	g.Partitions = []GroupPartition{}
	for _, key := range slices.SortedFunc(maps.Keys(g.partitions), topicIndex.compare) {
		p := g.partitions[key]
		end, ok := ends[key]
		if !ok {
			end = listed{-1, errors.New("the partition does not exist, or the principal may not describe it")}
		}
		g.missing.add("high watermark of "+key.String(), end.err)
		p.HighWatermark = end.offset
		// A share group's lag leaves out the records after its start offset that are acknowledged.
		if g.Type != ShareGroup && p.Offset >= 0 && p.HighWatermark >= 0 {
			p.Lag = max(0, p.HighWatermark-p.Offset)
		}
		g.Lag += max(0, p.Lag)
		g.Partitions = append(g.Partitions, *p)
	}
	g.PartitionsWithoutOffset = g.countWithoutOffset(ends)
	g.Problems = g.missing.list()
	return g.Group
}

// countWithoutOffset includes the partitions that have no owner, and so are not in g.Partitions.
func (g *groupState) countWithoutOffset(ends map[topicIndex]listed) (count int) {
	for i, p := range g.Partitions {
		if i > 0 && g.Partitions[i-1].Topic == p.Topic {
			continue
		}
		for key := (topicIndex{p.Topic, 0}); ; key.partition++ {
			end, exists := ends[key]
			if !exists {
				break
			}
			own := g.partitions[key]
			count += boolInt(end.offset != 0 && (own == nil || own.Offset < 0))
		}
	}
	return count
}

// DeleteGroup deletes a group that has no members, and its offsets.
func (c *Client) DeleteGroup(ctx context.Context, id string) error {
	return c.run(ctx, func(ctx context.Context) error {
		resp, err := c.adm.DeleteGroup(ctx, id)
		return about("group", id, convert(err, resp.ErrMessage))
	})
}
