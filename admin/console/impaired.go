package console

import (
	"slices"
	"strings"

	g "maragu.dev/gomponents"

	"github.com/klamm/klamm/admin"
)

// maxListedPartitions limits the partitions that a row names. The topic's page has all.
const maxListedPartitions = 12

// impairedTopic is the partitions of a topic that are in one state.
type impairedTopic struct {
	name       string
	state      g.Node
	partitions []string
}

// impairedTopics puts the users' topics first, and among those the worst.
func impairedTopics(h *admin.Health) (all []impairedTopic) {
	add := func(partitions []string, state g.Node) {
		rows := map[string]int{}
		for _, partition := range partitions {
			dash := strings.LastIndexByte(partition, '-')
			topic := partition[:dash]
			if _, ok := rows[topic]; !ok {
				rows[topic], all = len(all), append(all, impairedTopic{name: topic, state: state})
			}
			all[rows[topic]].partitions = append(all[rows[topic]].partitions, partition[dash+1:])
		}
	}
	add(h.Offline, pill(bad, "offline"))
	add(h.UnderMinISR, pill(bad, "under min ISR"))
	add(h.UnderReplicated, pill(warn, "under-replicated"))
	slices.SortStableFunc(all, func(a, b impairedTopic) int { return usersFirst(a.name, b.name) })
	return all
}

func impairedCard(q query, h *admin.Health) g.Node {
	all := impairedTopics(h)
	return g.If(len(all) > 0, card(cardTop("Impaired partitions", nil, "", ""),
		pagedTable(q, all, []string{"Topic.name", "State", "Count.num", "Partitions.text", ".links"}, func(t impairedTopic) []any {
			listed := g.Map(t.partitions[:min(len(t.partitions), maxListedPartitions)], func(partition string) g.Node {
				return group(el("a.partition-link", attrs("href", to("/explain", "name", t.name+"/"+partition)), partition), " ")
			})
			more := len(t.partitions) - len(listed)
			return []any{
				group(link(to("/topic", "name", t.name, "impaired", 1), named(t.name)), " ", g.If(isInternal(t.name), pill(neutral, "internal"))),
				t.state, number(len(t.partitions)), group(listed, g.If(more > 0, el("span.muted.whole", "and ", number(more), " more"))),
				link(to("/explain", "name", t.name), "Explain"),
			}
		})))
}
