package console

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	g "maragu.dev/gomponents"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/protocol"
)

func brokerLink(id int32) g.Node {
	return choose(id < 0, g.Text("–"), link(to("/broker", "id", id), id))
}

// diskUsage turns an error into a problem, since a page is useful without its sizes.
func (v *viewer) diskUsage(ctx context.Context, topics ...string) *admin.DiskUsage {
	return v.orUnknownSizes(func() (*admin.DiskUsage, error) { return v.cluster.DiskUsage(ctx, topics...) })
}

// orUnknownSizes does not ask for sizes that the cluster is known to deny.
func (v *viewer) orUnknownSizes(describe func() (*admin.DiskUsage, error)) *admin.DiskUsage {
	if v.lacks(describeCluster) {
		return &admin.DiskUsage{}
	}
	usage, err := describe()
	if err != nil {
		return &admin.DiskUsage{Problems: []string{"The sizes are unknown: " + v.reason(describeCluster, err)}}
	}
	return usage
}

// sizeIn returns -1 for an unknown size.
func sizeIn[K comparable](sizes map[K]int64, key K) int64 {
	bytes, ok := sizes[key]
	return choose(ok, bytes, -1)
}

func volume(free, total int64) g.Node {
	if free < 0 || total <= 0 {
		return g.Text("–")
	}
	used := el("meter", attrs("value", fmt.Sprint(total-free), "max", fmt.Sprint(total), "high", fmt.Sprint(total-total/8), "aria-label", "Used space"))
	return group(used, " ", size(free), " free of ", size(total))
}

func (v *viewer) brokers(ctx context.Context, q query) (g.Node, error) {
	brokers, err := v.cluster.BrokerUsage(ctx)
	if err != nil {
		return nil, err
	}
	var plain []admin.Broker
	for _, b := range brokers {
		plain = append(plain, b.Broker)
	}
	badge := v.brokerBadges(ctx, plain)
	columns := []string{
		"Broker.name", "Address.mono.text", "Rack", "State", v.diskColumn("Replicas.num"), v.diskColumn("Size.num"), v.diskColumn("Volumes"),
	}
	var problems []string
	if !v.lacks(describeCluster) && !slices.ContainsFunc(brokers, func(b admin.BrokerUsage) bool { return b.Bytes >= 0 }) {
		problems = append(problems, "No broker has reported its sizes.")
	}
	return group(title("Brokers", pill(neutral, number(len(brokers))), nil), notice(warn, problems), card(pagedTable(q, brokers, columns, func(b admin.BrokerUsage) []any {
		return []any{
			link(to("/broker", "id", b.ID), "Broker ", b.ID), named(b.Address), cmp.Or(b.Rack, "–"),
			group(badge(b.ID), " ", g.If(b.Cordoned, pill(warn, "cordoned"))),
			number(b.Replicas), size(b.Bytes), volume(b.FreeBytes, b.TotalBytes),
		}
	}))), nil
}

func (v *viewer) broker(ctx context.Context, q query) (g.Node, error) {
	id, err := grammar.NodeID(q.Get("id"))
	if err != nil {
		return nil, badRequestf("%v", err)
	}
	brokers, err := v.cluster.Brokers(ctx)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(brokers, func(b admin.Broker) bool { return b.ID == id })
	if i < 0 {
		return nil, notFoundf("Broker %d is not registered.", id)
	}
	partitions, err := v.cluster.PartitionEnds(ctx)
	if err != nil {
		return nil, err
	}
	partitions = slices.DeleteFunc(partitions, func(p admin.PartitionEnd) bool { return !slices.Contains(p.Replicas, id) })
	b := brokers[i]
	usage := v.orUnknownSizes(func() (*admin.DiskUsage, error) { return v.cluster.BrokerDisks(ctx, id) })
	state := v.brokerBadges(ctx, brokers[i:i+1])(id)
	top := group(
		title(group(link("/brokers", "Brokers"), " / ", id), state, group(mono(b.Address), g.If(b.Rack != "", group(" · Rack ", b.Rack)))),
		notice(warn, usage.Problems), v.brokerTiles(id, partitions, usage.Dirs), g.If(len(usage.Dirs) > 0, disksCard(usage.Dirs)),
		el("nav.tabs", q.viewTab("", "Replicas"), g.If(!v.lacks(describeClusterConfigs), q.viewTab("configs", "Configs")),
			tab(to("/timeline", "q", fmt.Sprint("brokers/", id)), false, "History")))
	if q.Get("view") == "configs" {
		configs, err := v.configsCard(ctx, q, admin.BrokerResource(id))
		return group(top, configs), v.needs(describeClusterConfigs, err)
	}
	return group(top, v.replicasCard(q, id, partitions, usage.Dirs)), nil
}

func (v *viewer) brokerTiles(id int32, partitions []admin.PartitionEnd, dirs []admin.LogDir) g.Node {
	rates := v.rates.Load()
	var leaders, outOfSync int
	var led, all rate
	for _, p := range partitions {
		r := rates.of(p.Topic, p.Partition)
		if p.Leader == id {
			leaders, led = leaders+1, led.plus(r)
		}
		if p.Leader < 0 || !slices.Contains(p.ISR, id) {
			outOfSync, r = outOfSync+1, unknownRate() // this replica does not grow as its partition does
		}
		all = all.plus(r)
	}
	bytes := choose[int64](len(dirs) == 0, -1, 0)
	for _, dir := range dirs {
		bytes += dir.Bytes
	}
	return el("dl.tiles", tile("Replicas", number(len(partitions))), tile("Leaders", number(leaders)), alarmTile(warn, "Out of sync", outOfSync),
		v.diskTile("Size", size(bytes)), tile("Records/s as leader", led.recordsText()), v.diskTile("Growth", all.growthText()))
}

func disksCard(dirs []admin.LogDir) g.Node {
	return card(table(dirs, []string{"Log directory.mono.name", "State", "Replicas.num", "Size.num", "Volume"}, func(dir admin.LogDir) []any {
		if dir.Error != "" {
			return []any{named(dir.Path), group(pill(bad, "offline"), el("div.text", dir.Error)), "–", "–", "–"}
		}
		return []any{
			named(dir.Path), choose(dir.Cordoned, pill(warn, "cordoned"), pill(good, "online")),
			number(len(dir.Replicas)), size(dir.Bytes), volume(dir.FreeBytes, dir.TotalBytes),
		}
	}))
}

// replicasCard lists the replicas of a broker, the largest first.
func (v *viewer) replicasCard(q query, id int32, partitions []admin.PartitionEnd, dirs []admin.LogDir) g.Node {
	rates := v.rates.Load()
	sizes, paths := map[protocol.TopicPartition]int64{}, map[protocol.TopicPartition]string{}
	for _, dir := range dirs {
		for _, r := range dir.Replicas {
			tp := protocol.TopicPartition{Topic: r.Topic, Partition: r.Partition}
			if r.Future {
				paths[tp] += " → " + dir.Path
			} else {
				sizes[tp], paths[tp] = r.Bytes, dir.Path+paths[tp]
			}
		}
	}
	partitions = slices.DeleteFunc(slices.Clone(partitions), func(p admin.PartitionEnd) bool { return !q.matches(p.String(), paths[p.TopicPartition]) })
	slices.SortStableFunc(partitions, func(a, b admin.PartitionEnd) int {
		return cmp.Or(cmp.Compare(sizes[b.TopicPartition], sizes[a.TopicPartition]), usersFirst(a.Topic, b.Topic))
	})
	columns := []string{"Partition.name", "Role", v.diskColumn("Log directory.mono.text"), v.diskColumn("Size.num"), "Records/s.num"}
	filter := q.search(choose(v.lacks(describeCluster), "Filter by partition", "Filter by partition or directory"))
	return card(q.form([]string{"id"}, filter, submit("Apply")),
		pagedTable(q, partitions, columns, func(p admin.PartitionEnd) []any {
			role := choose(p.Leader == id, pill(accent, "leader"), pill(neutral, "follower"))
			if p.Leader < 0 {
				role = pill(bad, "offline")
			} else if !slices.Contains(p.ISR, id) {
				role = pill(warn, "out of sync")
			}
			return []any{
				nameLink(to("/topic", "name", p.Topic, "q", p.Partition), p.String()), role, breakable(cmp.Or(paths[p.TopicPartition], "–")),
				size(sizeIn(sizes, p.TopicPartition)), rates.of(p.Topic, p.Partition).recordsText(),
			}
		}))
}
