package console

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/klamm/klamm/admin"
)

type groupsPage struct {
	Table    paged[*admin.Group]
	Charts   map[string]*chart // of the groups in the table
	Problems []string
}

func (c *Console) groups(ctx context.Context, q query) (any, error) {
	groups, err := c.cfg.Cluster.DescribeGroups(ctx)
	p := groupsPage{Charts: map[string]*chart{}}
	if err != nil {
		if len(groups) == 0 {
			return nil, err
		}
		p.Problems = []string{"Some groups are missing: " + err.Error()}
	}
	matches := q.filter()
	groups = slices.DeleteFunc(groups, func(g *admin.Group) bool { return !matches(g.ID, g.Type, g.State) })
	slices.SortStableFunc(groups, func(a, b *admin.Group) int { return cmp.Compare(b.Lag, a.Lag) })
	p.Table = paginate(q, groups)
	for _, g := range p.Table.Rows {
		p.Charts[g.ID] = plot(c.lags.of(g.ID))
	}
	return p, nil
}

type groupPage struct {
	*admin.Group
	Chart          *chart
	SampleInterval time.Duration
	// The parameter view selects one of the tables, or the history.
	PartitionTable paged[admin.GroupPartition]
	MemberTable    paged[shownMember]
	History        *admin.GroupHistory
	HistoryProblem error
}

type shownMember struct {
	admin.GroupMember
	Partitions int
}

// MaxSampledGroups is for the page of a group without samples.
func (groupPage) MaxSampledGroups() int { return maxSampledGroups }

func (c *Console) group(ctx context.Context, q query) (any, error) {
	// Group comes first, because looking up the coordinator of a group that does not exist
	// could create __consumer_offsets.
	g, err := c.cfg.Cluster.Group(ctx, q.Get("id"))
	if err != nil {
		return nil, err
	}
	p, matches := groupPage{Group: g, Chart: plot(c.lags.of(g.ID)), SampleInterval: c.cfg.SampleInterval}, q.filter()
	switch q.Get("view") {
	case "members":
		var members []shownMember
		for _, m := range g.Members {
			shown := shownMember{GroupMember: m}
			for _, partitions := range m.Assignment {
				shown.Partitions += len(partitions)
			}
			if matches(m.ID, m.InstanceID, m.ClientID, m.Host) {
				members = append(members, shown)
			}
		}
		p.MemberTable = paginate(q, members)
	case "rebalances":
		if p.History, p.HistoryProblem = c.cfg.Cluster.ExplainGroup(ctx, g.ID); p.HistoryProblem == nil {
			slices.Reverse(p.History.Rebalances)
		}
	default:
		partitions := slices.DeleteFunc(slices.Clone(g.Partitions), func(p admin.GroupPartition) bool {
			return !matches(append([]string{fmt.Sprintf("%s-%d", p.Topic, p.Partition)}, p.Members...)...)
		})
		slices.SortStableFunc(partitions, func(a, b admin.GroupPartition) int { return cmp.Compare(b.Lag, a.Lag) })
		p.PartitionTable = paginate(q, partitions)
	}
	return p, nil
}
