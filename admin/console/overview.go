package console

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	g "maragu.dev/gomponents"

	"github.com/klamm/klamm/admin"
)

func (v *viewer) overview(ctx context.Context, q query) (g.Node, error) {
	h, err := v.cluster.Health(ctx)
	if err != nil {
		return nil, err
	}
	if v.lacks(describeCluster) {
		return v.teamOverview(ctx, q, h), nil
	}
	states, rates, lags := statesOf(h, time.Now()), v.rates.Load(), v.lags.Load()
	up := slices.DeleteFunc(slices.Clone(h.Brokers), func(b admin.Broker) bool { return b.Fenced || slices.Contains(h.Unreachable, b.ID) })
	return group(
		title("Overview", healthBadge(h), group("Cluster ", mono(h.ClusterID))),
		notice(bad, h.Problems),
		el("div.columns", brokersCard(h, states, rates.disks), quorumCard(h.Quorum, states)),
		notice(warn, h.Warnings),
		notice(warn, g.Map(h.Skipped, func(check string) g.Node { return advice("Not checked: " + check) })),
		manualSections(h),
		el("dl.tiles",
			tile("Brokers up", len(up), el("small", " of ", len(h.Brokers))), tile("Topics", number(h.Topics)), tile("Partitions", number(h.Partitions)),
			alarmTile(bad, "Offline", len(h.Offline)), alarmTile(bad, "Under min ISR", len(h.UnderMinISR)), alarmTile(warn, "Under-replicated", len(h.UnderReplicated))),
		el("dl.tiles", tile("Records/s", rates.traffic().recordsText()), tile("Growth", rates.traffic().growthText()),
			tile("Total lag", lags.text()), diskTiles(rates.disks), backupTile(h)),
		impairedCard(q, h, states),
		g.Iff(h.Reassigning > 0, func() g.Node { return v.reassignmentsCard(ctx) }),
		el("div.columns", v.trafficCard(rates), v.lagCard(lags)),
		g.Iff(!v.lacks(readMetadataLog), func() g.Node { return v.changesCard(ctx, h.Partitions) }),
	), nil
}

// unsampledRowsTimeout limits the wait for the topics and groups that the samples lack. During an outage, the
// overview does without them, because the health matters more.
const unsampledRowsTimeout = 3 * time.Second

// teamOverview is the overview of a principal without Describe on the cluster, such as an application's team.
// It has their topics and groups, and the problems that they can see.
func (v *viewer) teamOverview(ctx context.Context, q query, h *admin.Health) g.Node {
	rates, lags := *v.rates.Load(), *v.lags.Load()
	total := rates.traffic()
	// The first page after a login comes before the samples, and must have the topics and groups too.
	ctx, cancel := context.WithTimeout(ctx, unsampledRowsTimeout)
	defer cancel()
	var listing sync.WaitGroup
	if len(rates.busiest) == 0 {
		listing.Go(func() {
			topics, _ := v.cluster.Topics(ctx) // the health reports an outage
			rates.busiest = withUnknownTraffic(topics)
		})
	}
	if !lags.complete && lags.groups == 0 {
		groups, err := v.cluster.DescribeGroups(ctx)
		lags.active.sort(groups)
		lags = summarize(groups, err == nil)
	}
	listing.Wait()
	return group(
		title("Overview", healthBadge(h), group("Cluster ", mono(h.ClusterID))),
		notice(bad, h.Problems),
		el("div.columns", v.trafficCard(&rates), v.lagCard(&lags)),
		el("dl.tiles", tile("Topics", number(h.Topics)), tile("Partitions", number(h.Partitions)),
			tile("Records/s", total.recordsText()), tile("Total lag", lags.text())),
		notice(warn, h.Warnings),
		impairedCard(q, h, statesOf(h, time.Now())),
	)
}

func healthBadge(h *admin.Health) g.Node {
	switch {
	case !h.Healthy:
		return pill(bad, "Not healthy")
	case h.Quorum == nil: // without a quorum, all that the principal may see looks as it did before
		return pill(neutral, "Not fully checked")
	}
	return pill(good, "Healthy")
}

// diskTiles show the size of all replicas, and the volume that is closest to being full.
func diskTiles(dirs []admin.LogDir) g.Node {
	bytes := choose[int64](len(dirs) == 0, -1, 0)
	for _, dir := range dirs {
		bytes += dir.Bytes
	}
	var fullest g.Node = g.Text("–")
	if dir, ok := fullestOf(dirs); ok {
		fullest = group(int(100*usedShare(dir)), "%", el("small.whole", " on broker ", dir.Broker))
	}
	return group(tile("Size on disk", size(bytes)), tile("Fullest disk", fullest))
}

func usedShare(dir admin.LogDir) float64 { return 1 - float64(dir.FreeBytes)/float64(dir.TotalBytes) }

func fullestOf(dirs []admin.LogDir) (fullest admin.LogDir, found bool) {
	for _, dir := range dirs {
		if dir.TotalBytes > 0 && dir.FreeBytes >= 0 && (!found || usedShare(dir) > usedShare(fullest)) {
			fullest, found = dir, true
		}
	}
	return fullest, found
}

func brokersCard(h *admin.Health, states nodeStates, dirs []admin.LogDir) g.Node {
	columns := []string{"ID", "State", "Address.mono.text", "Fullest disk"}
	racks := slices.ContainsFunc(h.Brokers, func(b admin.Broker) bool { return b.Rack != "" })
	return card(cardTop("Brokers", nil, "/brokers", "Details"), table(h.Brokers, insertIf(racks, columns, 3, "Rack.text"), func(b admin.Broker) []any {
		dir, _ := fullestOf(slices.DeleteFunc(slices.Clone(dirs), func(dir admin.LogDir) bool { return dir.Broker != b.ID }))
		cells := []any{brokerLink(b.ID), states.badge(b.ID, pill(good, "up")), named(b.Address), volume(dir.FreeBytes, dir.TotalBytes)}
		return insertIf[any](racks, cells, 3, named(cmp.Or(b.Rack, "–")))
	}))
}

func quorumCard(quorum *admin.Quorum, states nodeStates) g.Node {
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
		table(members, []string{"Node", "State", "Log end.num", "Lag.num", "Caught up.num"}, func(m member) []any {
			return []any{m.Node, states.badge(m.Node, m.role), number(m.LogEndOffset), number(m.Lag), ago(m.CaughtUpMs)}
		}))
}

func (v *viewer) reassignmentsCard(ctx context.Context) g.Node {
	moves, err := v.cluster.Reassignments(ctx)
	if err != nil {
		return notice(warn, []string{"The reassignments are unknown: " + err.Error()})
	}
	shown := moves.Partitions[:min(len(moves.Partitions), pageRows)]
	return group(notice(warn, moves.Problems), card(
		el("div.bar", el("h2", "Reassignments"), muted("Showing ", len(shown), " of ", number(len(moves.Partitions)))),
		table(shown, []string{"Partition.name", "From", "To", "New replicas"}, func(m admin.Reassignment) []any {
			name := fmt.Sprintf("%s-%d", m.Topic, m.Partition)
			return []any{nameLink(to("/explain", "name", name), name), ids(m.From...), ids(m.To...), g.Map(m.Copies, copyProgress)}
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
