package console

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	g "maragu.dev/gomponents"

	"github.com/klamm/klamm/admin"
)

// maxListedNames limits the topics or partitions that a row names. Another page has all.
const maxListedNames = 12

// impairment is the partitions that are in one state, and lack the same brokers.
type impairment struct {
	state      g.Node
	brokers    []int32
	partitions int
	topics     map[string]int // the number of their partitions
	example    string         // as TOPIC/N, of a user's topic if there is one
}

// impairments returns the worst first.
func impairments(h *admin.Health) (all []*impairment) {
	add := func(partitions []string, state g.Node) {
		byCause := map[string]*impairment{}
		for _, partition := range partitions {
			brokers := slices.Sorted(slices.Values(h.MissingBrokers[partition]))
			row := byCause[ids(brokers...)]
			if row == nil {
				row = &impairment{state: state, brokers: brokers, topics: map[string]int{}}
				byCause[ids(brokers...)], all = row, append(all, row)
			}
			dash := strings.LastIndexByte(partition, '-')
			topic := partition[:dash]
			row.partitions++
			row.topics[topic]++
			if row.example == "" || usersFirst(topic, row.example) < 0 {
				row.example = topic + "/" + partition[dash+1:]
			}
		}
	}
	add(h.Offline, pill(bad, "offline"))
	add(h.UnderMinISR, pill(bad, "under min ISR"))
	add(h.UnderReplicated, pill(warn, "under-replicated"))
	return all
}

func (row *impairment) topicLinks() g.Node {
	names := slices.SortedFunc(maps.Keys(row.topics), func(a, b string) int { return cmp.Or(usersFirst(a, b), cmp.Compare(a, b)) })
	listed := g.Map(names[:min(len(names), maxListedNames)], func(name string) g.Node {
		return el("span", nameLink(to("/topic", "name", name, "impaired", 1), name), el("small", " (", number(row.topics[name]), ")"))
	})
	more := len(names) - len(listed)
	return el("div.names", listed, g.If(more > 0, link(to("/topics", "impaired", 1), "and ", number(more), " more")))
}

func impairedCard(q query, h *admin.Health, states nodeStates) g.Node {
	all := impairments(h)
	return g.If(len(all) > 0, card(cardTop("Impaired partitions", nil, "", ""),
		pagedTable(q, all, []string{"State.tight", "Cause.tight", "Count.num.tight", "Topics.name", ".links.tight"}, func(row *impairment) []any {
			causes := g.Map(row.brokers, func(id int32) g.Node {
				return el("div", link(to("/broker", "id", id), "Broker ", id), " is ", cmp.Or(states[id], "out of sync"))
			})
			return []any{row.state, el("div.causes", causes), number(row.partitions), row.topicLinks(), link(to("/explain", "name", row.example), "Explain")}
		})))
}
