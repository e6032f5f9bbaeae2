package console

import (
	"context"
	"fmt"
	"slices"

	g "maragu.dev/gomponents"

	"github.com/klamm/klamm/admin"
)

func topicHistory(name string) string { return to("/timeline", "q", "topics/"+name) }

func (c *Console) topics(ctx context.Context, q query) (g.Node, error) {
	topics, err := c.cfg.Cluster.Topics(ctx)
	if err != nil {
		return nil, err
	}
	topics = slices.DeleteFunc(topics, func(t admin.TopicSummary) bool {
		return !q.matches(t.Name) || q.Has("impaired") && t.Offline+t.UnderReplicated == 0
	})
	return group(
		title("Topics", pill(neutral, number(len(topics))), nil),
		card(q.form(nil, q.search("Filter by name"), q.impairedOnly(), submit("Apply")),
			pagedTable(q, topics, []string{"Name.name", "State", "Partitions.num", "Replication factor.num", ".links"}, topicCells)),
	), nil
}

func topicCells(t admin.TopicSummary) []any {
	state := pill(good, "in sync")
	if t.Offline > 0 {
		state = pill(bad, number(t.Offline), " offline")
	} else if t.UnderReplicated > 0 {
		state = pill(warn, number(t.UnderReplicated), " under-replicated")
	}
	return []any{
		group(link(to("/topic", "name", t.Name), t.Name), " ", g.If(t.Internal, pill(neutral, "internal"))),
		state, number(t.Partitions), t.ReplicationFactor,
		group(link(to("/records", "name", t.Name), "Records"), link(topicHistory(t.Name), "History")),
	}
}

// topicTop is the heading and the tabs that a topic's pages share.
func topicTop(t *admin.Topic, records bool) g.Node {
	return group(
		title(group(link("/topics", "Topics"), " / ", t.Name), g.If(t.Internal, pill(neutral, "internal")), group("Topic ID ", mono(t.ID))),
		el("nav.tabs", tab(to("/topic", "name", t.Name), !records, "Partitions"), tab(to("/records", "name", t.Name), records, "Records"),
			tab(topicHistory(t.Name), false, "History")))
}

func (c *Console) topic(ctx context.Context, q query) (g.Node, error) {
	t, err := c.cfg.Cluster.Topic(ctx, q.Get("name"))
	if err != nil {
		return nil, err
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
	configs := g.Map(t.Configs, func(e admin.ConfigEntry) g.Node {
		return el("code", e.Name, g.Iff(e.Value != nil, func() g.Node { return g.Text("=" + clip(*e.Value)) }))
	})
	columns := []string{"Partition", "State", "Leader", "Replicas", "ISR", "Start offset.num", "High watermark.num", ".links"}
	return group(
		topicTop(t, false), notice(warn, t.Problems),
		el("dl.tiles", tile("Partitions", number(len(t.Partitions))), tile("Retained offsets", number(retained)), chipsTile("Configs set on the topic", configs)),
		card(q.form([]string{"name"}, q.search("Partition number"), q.impairedOnly(), submit("Apply")), pagedTable(q, rows, columns, func(p admin.Partition) []any {
			return []any{
				p.Partition, partitionState(p.Leader, p.Replicas, p.ISR), ids(p.Leader), ids(p.Replicas...), ids(p.ISR...), number(p.StartOffset), number(p.HighWatermark),
				group(link(to("/records", "name", t.Name, "partition", p.Partition), "Records"), link(to("/explain", "name", fmt.Sprintf("%s/%d", t.Name, p.Partition)), "Explain")),
			}
		})),
	), nil
}
