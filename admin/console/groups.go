package console

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
	g "maragu.dev/gomponents"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/internal/wire/explain"
)

func groupState(state string) g.Node {
	return pill(cmp.Or(map[string]tone{"stable": good, "empty": neutral}[strings.ToLower(state)], warn), state)
}

// describeGroups fails only if no group could be listed.
func (v *viewer) describeGroups(ctx context.Context) (_ []*admin.Group, problems []string, _ error) {
	groups, err := v.cluster.DescribeGroups(ctx)
	if err != nil && len(groups) > 0 {
		return groups, []string{"Some groups are missing: " + err.Error()}, nil
	}
	return groups, nil, err
}

// totalLag marks a lag that leaves out partitions.
func totalLag(d *admin.Group) string {
	if d.Access == admin.OnlyListed {
		return "–"
	}
	return choose(lagIsPartial(d), "at least ", "") + number(d.Lag)
}

func lagIsPartial(d *admin.Group) bool {
	return d.PartitionsWithoutOffset > 0 || len(d.Problems) > 0 || d.Access != admin.WholeGroup
}

// countOf does not show 0 for a list that may have been denied or unavailable.
func countOf[T any](d *admin.Group, list []T) string {
	return choose(len(list) == 0 && len(d.Problems) > 0, "–", number(len(list)))
}

func withoutOffset(d *admin.Group) g.Node {
	count := d.PartitionsWithoutOffset
	return g.If(count > 0, el("div", pill(warn, number(count), choose(count == 1, " partition has", " partitions have"), " no offset")))
}

func groupCells(d *admin.Group) []any {
	return []any{
		choose(d.Access == admin.OnlyListed, named(groupName(d.ID)), groupLink(d.ID)),
		d.Type, groupState(d.State), countOf(d, d.Members), countOf(d, d.Partitions),
		group(g.If(len(d.Problems) > 0, pill(warn, choose(d.Access == admin.OnlyListed, "needs Describe", "incomplete"))), " ", totalLag(d), withoutOffset(d)),
	}
}

func (v *viewer) groups(ctx context.Context, q query) (g.Node, error) {
	groups, problems, err := v.describeGroups(ctx)
	if err != nil {
		return nil, err
	}
	groups = slices.DeleteFunc(groups, func(d *admin.Group) bool { return !q.matches(d.ID, d.Type, d.State) })
	v.lags.Load().active.sort(groups)
	columns := []string{"Group.name", "Type", "State", "Members.num", "Partitions.num", "Lag.num", "Lag over time.trend"}
	return group(
		title("Groups", pill(neutral, number(len(groups))), "Active groups come first, and then those with the most lag."), notice(warn, problems),
		card(q.form(nil, q.search("Filter by ID, type or state"), submit("Apply")), pagedTable(q, groups, columns, func(d *admin.Group) []any {
			return append(groupCells(d), v.lagTrend(d.ID))
		})),
	), nil
}

func (v *viewer) lagTrend(id string) g.Node {
	trend := plot(v.trends.look(groupLag, id))
	return g.Iff(trend != nil, func() g.Node { return trend.svg("Lag over time") })
}

func (v *viewer) groupDetails(ctx context.Context, q query) (g.Node, error) {
	// Group comes first, because looking up the coordinator of a group that does not exist
	// could create __consumer_offsets.
	d, err := v.cluster.Group(ctx, q.Get("id"))
	if err != nil {
		return nil, err
	}
	filter := q.form([]string{"id", "view"}, q.search("Filter"), submit("Apply"))
	var view g.Node
	switch q.Get("view") {
	case "members":
		view = card(filter, membersTable(q, d.Members))
	case "rebalances":
		view = v.rebalances(ctx, d.ID)
	default:
		view = card(filter, lagTable(q, d.Partitions))
	}
	mayReset := d.Access != admin.OnlyListed && !d.Denies(kmsg.ACLOperationRead)
	return group(
		title(group(link("/groups", "Groups"), " / ", named(d.ID)), groupState(d.State),
			group("Type ", d.Type, " · Coordinator ", d.Coordinator, g.If(d.Assignor != "", g.Text(" · Assignor "+clip(d.Assignor)))),
			g.If(mayReset, v.changeButton(to("/reset", "id", d.ID), "Reset offsets"))),
		notice(warn, d.Problems),
		el("div.columns",
			card(el("div.bar", el("h2", "Lag"), el("strong", totalLag(d)), withoutOffset(d)), v.trendChart(groupLag, d.ID, "Lag over time")),
			v.trendCard(groupRate, d.ID, "Consumption", "Records/s, by the group's offsets")),
		el("nav.tabs", q.viewTab("", "Partitions ", pill(neutral, countOf(d, d.Partitions))), q.viewTab("members", "Members ", pill(neutral, countOf(d, d.Members))),
			q.viewTab("rebalances", "Rebalances")),
		view,
	), nil
}

func membersTable(q query, members []admin.GroupMember) g.Node {
	members = slices.DeleteFunc(slices.Clone(members), func(m admin.GroupMember) bool { return !q.matches(m.ID, m.InstanceID, m.ClientID, m.Host) })
	return pagedTable(q, members, []string{"Member.mono.name", "Instance.text", "Client.text", "Host.mono", "Partitions.num"}, func(m admin.GroupMember) []any {
		count := 0
		for _, partitions := range m.Assignment {
			count += len(partitions)
		}
		return []any{named(m.ID), named(cmp.Or(m.InstanceID, "–")), named(m.ClientID), m.Host, link(q.with("view", "", "q", m.ID), number(count))}
	})
}

func lagTable(q query, partitions []admin.GroupPartition) g.Node {
	name := func(p admin.GroupPartition) string { return fmt.Sprintf("%s-%d", p.Topic, p.Partition) }
	partitions = slices.DeleteFunc(slices.Clone(partitions), func(p admin.GroupPartition) bool { return !q.matches(name(p)) && !q.matches(p.Members...) })
	slices.SortStableFunc(partitions, func(a, b admin.GroupPartition) int { return cmp.Compare(b.Lag, a.Lag) })
	return pagedTable(q, partitions, []string{"Partition.name", "Member.text", "Offset.num", "High watermark.num", "Lag.num"}, func(p admin.GroupPartition) []any {
		owner := choose[any](len(p.Members) > 1, fmt.Sprint(len(p.Members), " members"), "–")
		if len(p.Members) == 1 {
			owner = mono(clip(p.Members[0]))
		}
		unread := to("/records", "name", p.Topic, "partition", p.Partition, "from", max(p.Offset, 0))
		return []any{nameLink(unread, name(p)), owner, number(p.Offset), number(p.HighWatermark), number(p.Lag)}
	})
}

func (v *viewer) rebalances(ctx context.Context, id string) g.Node {
	history, err := v.cluster.ExplainGroup(ctx, id)
	if err != nil {
		return notice(warn, []string{err.Error()})
	}
	waiting := g.Map(history.Waiting, func(w explain.Wait) g.Node { return group("Waiting for ", memberOf(w.Member), w.For) })
	if history.OmittedWaiting > 0 {
		waiting = append(waiting, group("and ", history.OmittedWaiting, " more"))
	}
	slices.Reverse(history.Rebalances)
	columns := []string{"Started.tight.top", "Took.tight.top", "Epoch.top", "Members.top", "Cause and later events.text"}
	return group(notice(warn, waiting), card(
		el("div.bar", muted("The coordinator's history begins at ", utc(history.Since), ".")),
		table(history.Rebalances, columns, func(r explain.Rebalance) []any {
			events := g.Map(r.Events, func(e explain.Event) g.Node {
				return el("div", pill(neutral, e.Cause), " ", memberOf(e.Member), breakable(e.Detail))
			})
			if r.OmittedEvents > 0 {
				events = append(events, el("div.muted", r.OmittedEvents, " more events were not kept"))
			}
			if r.Ended.IsZero() {
				return []any{utc(r.Started), pill(warn, "in progress"), "–", "–", events}
			}
			return []any{utc(r.Started), elapsed(r.Started, r.Ended), r.Epoch, r.Members, events}
		})))
}

func memberOf(m *explain.Member) g.Node {
	if m == nil {
		return nil
	}
	return group(mono(m.ID), muted(" (client ", breakable(m.ClientID), " at ", m.Host, ") "))
}
