package console

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	g "maragu.dev/gomponents"

	"github.com/klamm/klamm/admin"
)

func (c *Console) overview(ctx context.Context, q query) (g.Node, error) {
	h, err := c.cfg.Cluster.Health(ctx)
	if err != nil {
		return nil, err
	}
	up := slices.DeleteFunc(slices.Clone(h.Brokers), func(b admin.Broker) bool { return b.Fenced || slices.Contains(h.Unreachable, b.ID) })
	return group(
		title("Overview", choose(h.Healthy, pill(good, "Healthy"), pill(bad, "Not healthy")), group("Cluster ", mono(h.ClusterID))),
		notice(bad, h.Problems),
		notice(warn, h.Warnings),
		manualSections(h),
		notice(warn, g.Map(h.Skipped, func(check string) g.Node { return g.Text("Not checked: " + check) })),
		el("dl.tiles",
			tile("Brokers up", len(up), el("small", " of ", len(h.Brokers))), tile("Topics", number(h.Topics)), tile("Partitions", number(h.Partitions)),
			alarmTile(bad, "Offline", len(h.Offline)), alarmTile(bad, "Under min ISR", len(h.UnderMinISR)), alarmTile(warn, "Under-replicated", len(h.UnderReplicated)),
			g.Iff(h.Backup != nil, func() g.Node { return backupTile(h.Backup) })),
		el("div.columns", brokersCard(h), quorumCard(h.Quorum)),
		g.Iff(h.Reassigning > 0, func() g.Node { return c.reassignmentsCard(ctx) }),
		impairedCard(q, h),
	), nil
}

// backupTile shows the age of the newest atomic recovery point.
func backupTile(b *admin.BackupHealth) g.Node {
	return tile("Backup age", choose(b.AtomicMs == 0, "No point", elapsed(time.UnixMilli(b.AtomicMs), time.UnixMilli(b.AtomicMs+b.AgeMs))))
}

func brokersCard(h *admin.Health) g.Node {
	return card(el("div.bar", el("h2", "Brokers")), table(h.Brokers, []string{"ID", "Address.mono", "Rack", "State", ".links"}, func(b admin.Broker) []any {
		state := choose(slices.Contains(h.Unreachable, b.ID), pill(bad, "unreachable"), pill(good, "up"))
		return []any{
			brokerLink(b.ID), b.Address, cmp.Or(b.Rack, "–"), choose(b.Fenced, pill(bad, "fenced"), state),
			link(to("/timeline", "q", fmt.Sprint("brokers/", b.ID)), "History"),
		}
	}))
}

func quorumCard(quorum *admin.Quorum) g.Node {
	heading := el("h2", "Controller quorum")
	if quorum == nil {
		return card(el("div.bar", heading), empty("The state of the quorum is unknown."))
	}
	type member struct {
		admin.QuorumReplica
		role g.Node
	}
	var members []member
	for _, v := range quorum.Voters {
		members = append(members, member{v, choose(v.Node == quorum.Leader, pill(accent, "leader"), pill(neutral, "follower"))})
	}
	for _, o := range quorum.Observers {
		members = append(members, member{o, pill(neutral, "observer")})
	}
	return card(el("div.bar", heading, muted("Epoch ", quorum.Epoch, " · High watermark ", number(quorum.HighWatermark))),
		table(members, []string{"Node", "Role", "Log end.num", "Lag.num", "Caught up.num"}, func(m member) []any {
			return []any{m.Node, m.role, number(m.LogEndOffset), number(m.Lag), ago(m.CaughtUpMs)}
		}))
}

func (c *Console) reassignmentsCard(ctx context.Context) g.Node {
	moves, err := c.cfg.Cluster.Reassignments(ctx)
	if err != nil {
		return notice(warn, []string{"The reassignments are unknown: " + err.Error()})
	}
	shown := moves.Partitions[:min(len(moves.Partitions), pageRows)]
	return group(notice(warn, moves.Problems), card(
		el("div.bar", el("h2", "Reassignments"), muted("Showing ", len(shown), " of ", number(len(moves.Partitions)))),
		table(shown, []string{"Partition", "From", "To", "New replicas"}, func(m admin.Reassignment) []any {
			name := fmt.Sprintf("%s-%d", m.Topic, m.Partition)
			return []any{link(to("/explain", "name", name), name), ids(m.From...), ids(m.To...), g.Map(m.Copies, copyProgress)}
		})))
}

func copyProgress(r admin.NewReplica) g.Node {
	var state g.Node = group(el("progress", attrs("value", fmt.Sprint(r.Bytes), "max", fmt.Sprint(r.Of))), " ", size(r.Bytes), " of ", size(r.Of))
	if r.Down {
		state = pill(bad, "down")
	} else if r.InSync {
		state = pill(good, "in sync")
	}
	return el("div", "Broker ", r.Broker, ": ", state)
}

func impairedCard(q query, h *admin.Health) g.Node {
	type impaired struct {
		name  string
		state g.Node
	}
	var all []impaired
	add := func(names []string, state g.Node) {
		for _, name := range names {
			all = append(all, impaired{name, state})
		}
	}
	add(h.Offline, pill(bad, "offline"))
	add(h.UnderMinISR, pill(bad, "under min ISR"))
	add(h.UnderReplicated, pill(warn, "under-replicated"))
	return g.If(len(all) > 0, card(el("div.bar", el("h2", "Impaired partitions")),
		pagedTable(q, all, []string{"Partition", "State", ".links"}, func(p impaired) []any {
			return []any{p.name, p.state, link(to("/explain", "name", p.name), "Explain")}
		})))
}
