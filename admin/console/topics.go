package console

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
	g "maragu.dev/gomponents"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/protocol"
)

func topicHistory(name string) string { return to("/timeline", "q", "topics/"+name) }

func (v *viewer) topics(ctx context.Context, q query) (g.Node, error) {
	topics, err := v.cluster.Topics(ctx)
	if err != nil {
		return nil, err
	}
	topics = slices.DeleteFunc(topics, func(t admin.TopicSummary) bool {
		return !q.matches(t.Name) || (q.Has("impaired") && t.Offline+t.UnderReplicated == 0)
	})
	usage, rates := v.diskUsage(ctx), v.rates.Load()
	sized := usage.TopicSizes(topics)
	order := topicOrder(cmp.Or(q.Get("sort"), string(choose(q.Has("largest"), bySize, byName))))
	if err := order.sort(sized, rates); err != nil {
		return nil, err
	}
	columns := []string{
		"Name.name", "State", "Partitions.num", "Replicas.num", v.diskColumn("Size.num"), v.diskColumn("All replicas.num"),
		"Records/s.num", v.diskColumn("Growth.num"), ".links",
	}
	tiered := slices.ContainsFunc(sized, func(t admin.TopicSize) bool { return t.RemoteBytes != nil })
	at := slices.Index(columns, "Records/s.num")
	return group(
		title("Topics", pill(neutral, number(len(topics))), nil, v.changeButton("/new-topic", "New topic")), notice(warn, usage.Problems),
		card(q.form(nil, q.search("Filter by name"), q.impairedOnly(), v.orderField(order), submit("Apply")),
			pagedTable(q, sized, insertIf(tiered, columns, at, "Remote.num"), func(t admin.TopicSize) []any {
				return insertIf[any](tiered, topicCells(t, rates.ofTopic(t.Name, t.Partitions)), at, remoteSize(t))
			})),
	), nil
}

// topicOrder is a value of the parameter sort. The older parameter largest stands for bySize.
type topicOrder string

const (
	byName topicOrder = "name"
	bySize topicOrder = "size"
	byRate topicOrder = "rate"
)

// sort takes the topics in the order of their names. Unknown figures come last.
func (order topicOrder) sort(topics []admin.TopicSize, latest *rates) error {
	slices.SortStableFunc(topics, func(a, b admin.TopicSize) int { return usersFirst(a.Name, b.Name) })
	switch order {
	case byName:
	case bySize:
		slices.SortStableFunc(topics, func(a, b admin.TopicSize) int { return cmp.Compare(b.LogBytes, a.LogBytes) })
	case byRate:
		records := make(map[string]float64, len(topics))
		for _, t := range topics {
			records[t.Name] = latest.ofTopic(t.Name, t.Partitions).records
		}
		slices.SortStableFunc(topics, func(a, b admin.TopicSize) int { return cmp.Compare(records[b.Name], records[a.Name]) })
	default:
		return badRequestf("Topics can be sorted by name, size or rate, but not by %q.", clip(string(order)))
	}
	return nil
}

func (v *viewer) orderField(order topicOrder) g.Node {
	options := insertIf(!v.lacks(describeCluster), []topicOrder{byName, byRate}, 1, bySize)
	return el("label", "Sort by", el("select", attrs("name", "sort"), g.Map(options, func(option topicOrder) g.Node {
		return el("option", g.If(option == order, g.Attr("selected")), option)
	})))
}

// insertIf adds an optional column to a row.
func insertIf[T any](wanted bool, row []T, at int, cell T) []T {
	if !wanted {
		return row
	}
	return slices.Insert(row, at, cell)
}

func remoteSize(t admin.TopicSize) string {
	if t.RemoteBytes == nil {
		return ""
	}
	return size(*t.RemoteBytes)
}

func topicCells(t admin.TopicSize, r rate) []any {
	state := pill(good, "in sync")
	if t.Offline > 0 {
		state = pill(bad, number(t.Offline), " offline")
	} else if t.UnderReplicated > 0 {
		state = pill(warn, number(t.UnderReplicated), " under-replicated")
	}
	return []any{
		group(topicLink(t.Name), " ", g.If(t.Internal, pill(neutral, "internal"))),
		state, number(t.Partitions), t.ReplicationFactor, size(t.LogBytes), size(t.Bytes), r.recordsText(), r.growthText(),
		group(link(to("/search", "name", t.Name), "Records"), link(topicHistory(t.Name), "History")),
	}
}

// topicTop is the heading and the tabs that a topic's pages share.
func (v *viewer) topicTop(ctx context.Context, t *admin.Topic, current string) g.Node {
	page := func(name, label string) g.Node { return tab(to("/"+name, "name", t.Name), name == current, label) }
	view := func(name, label string) g.Node {
		return tab(to("/topic", "name", t.Name, "view", name), name == current, label)
	}
	var marks []g.Node
	if t.Internal {
		marks = append(marks, pill(neutral, "internal"))
	}
	if !v.lacks(describeClusterConfigs) && v.cluster.IsProtected(ctx, t.Name) {
		marks = append(marks, pill(good, "protected"))
	}
	mayRead, mayWrite := !t.Denies(kmsg.ACLOperationRead), !t.Denies(kmsg.ACLOperationWrite)
	return group(
		title(group(link("/topics", "Topics"), " / ", named(t.Name)), g.Group(marks), nil,
			g.If(mayWrite && !t.Internal, v.changeButton(to("/send", "name", t.Name), "Send a record"))),
		el("nav.tabs",
			page("topic", "Partitions"),
			g.If(mayRead, group(page("search", "Records"), page("records", "Browse a partition"))),
			view("groups", "Groups"),
			g.If(mayRead, view("producers", "Producers")),
			g.If(!t.Denies(kmsg.ACLOperationDescribeConfigs), view("configs", "Configs")),
			g.If(!v.lacks(describeCluster), view("acls", "ACLs")),
			tab(topicHistory(t.Name), false, "History")))
}

func (v *viewer) topic(ctx context.Context, q query) (g.Node, error) {
	t, err := v.cluster.Topic(ctx, q.Get("name"))
	if err != nil {
		return nil, err
	}
	var body g.Node
	view := q.Get("view")
	switch view {
	case "groups":
		body, err = v.topicGroups(ctx, q, t)
	case "producers":
		body, err = v.topicProducers(ctx, q, t.Name)
		err = v.needs(readTopic, err)
	case "configs":
		body, err = v.configsCard(ctx, q, admin.TopicResource(t.Name))
		err = v.needs("DescribeConfigs on the topic", err)
	case "acls":
		body, err = v.aclsCard(ctx, q, admin.ACLFilter{ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: t.Name})
		err = v.needs(describeCluster, err)
	default:
		view, body = "topic", v.topicPartitions(ctx, q, t)
	}
	return group(v.topicTop(ctx, t, view), body), err
}

func (v *viewer) topicPartitions(ctx context.Context, q query, t *admin.Topic) g.Node {
	usage, rates := v.diskUsage(ctx, t.Name), v.rates.Load()
	sizes, total := usage.PartitionBytes(), usage.TopicSizes([]admin.TopicSummary{{Name: t.Name}})[0]
	totalRate := rates.ofTopic(t.Name, len(t.Partitions))
	problems, configTiles := t.Problems, topicConfigTiles(t)
	if t.Denies(kmsg.ACLOperationDescribeConfigs) {
		// The page leaves the configs out, so their absence is not a problem.
		problems, configTiles = t.OffsetProblems, nil
	}
	var rows []admin.Partition
	retained, wanted := int64(0), q.filterText()
	for _, p := range t.Partitions {
		if p.StartOffset >= 0 {
			retained += max(0, p.HighWatermark-p.StartOffset)
		}
		impaired := p.Leader < 0 || len(p.ISR) < len(p.Replicas)
		if (wanted == "" || wanted == fmt.Sprint(p.Partition)) && (impaired || !q.Has("impaired")) {
			rows = append(rows, p)
		}
	}
	columns := []string{
		"Partition", "State", "Leader", "Replicas", "ISR", "Start offset.num", "High watermark.num",
		v.diskColumn("Size.num"), "Records/s.num", ".links",
	}
	tiered, remote, at := total.RemoteBytes != nil, usage.RemoteBytes(), slices.Index(columns, "Records/s.num")
	columns = insertIf(tiered, columns, at, "Remote.num")
	return group(
		notice(warn, slices.Concat(problems, usage.Problems)),
		el("dl.tiles", tile("Partitions", number(len(t.Partitions))), tile("Retained offsets", number(retained)), v.diskTile("Size", size(total.LogBytes)),
			v.diskTile("All replicas", size(total.Bytes)), g.If(tiered, tile("Remote", remoteSize(total))),
			tile("Records/s", totalRate.recordsText()), v.diskTile("Growth", totalRate.growthText())),
		el("div.columns", v.trendCard(topicRate, t.Name, "Traffic", "Records/s"),
			v.trendCard(topicLag, t.Name, "Lag", "Of the group that is furthest behind")),
		el("dl.tiles", configTiles, chipsTile("Topic ID", group(mono(t.ID)))),
		card(q.form([]string{"name"}, q.search("Partition"), q.impairedOnly(), submit("Apply")), pagedTable(q, rows, columns, func(p admin.Partition) []any {
			tp := protocol.TopicPartition{Topic: t.Name, Partition: p.Partition}
			return insertIf[any](tiered, []any{
				p.Partition, partitionState(p.Leader, p.Replicas, p.ISR), brokerLink(p.Leader), ids(p.Replicas...), ids(p.ISR...), number(p.StartOffset), number(p.HighWatermark),
				size(sizeIn(sizes, tp)), rates.of(t.Name, p.Partition).recordsText(),
				group(g.If(!t.Denies(kmsg.ACLOperationRead), link(to("/records", "name", t.Name, "partition", p.Partition), "Records")),
					link(to("/explain", "name", fmt.Sprintf("%s/%d", t.Name, p.Partition)), "Explain")),
			}, at, size(sizeIn(remote, tp)))
		})),
	)
}

func topicConfigTiles(t *admin.Topic) g.Node {
	configs := g.Map(t.Configs, func(e admin.ConfigEntry) g.Node {
		return el("code", breakable(e.Name), g.Iff(e.Value != nil, func() g.Node { return breakable("=" + clip(*e.Value)) }))
	})
	if t.EffectiveConfigs == nil {
		configs = group("Unknown")
	}
	return group(chipsTile("Retention", group(retention(t.EffectiveConfigs))), chipsTile("Configs set on the topic", configs))
}
