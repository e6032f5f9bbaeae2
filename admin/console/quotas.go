package console

import (
	"context"
	"maps"
	"math"
	"slices"
	"strconv"

	g "maragu.dev/gomponents"

	"github.com/klamm/klamm/admin"
)

func (v *viewer) quotas(ctx context.Context, q query) (g.Node, error) {
	top := title("Quotas", nil, "Each broker applies a limit separately. The most specific entity decides.")
	quotas, err := v.cluster.Quotas(ctx)
	if err != nil {
		return top, err
	}
	if len(quotas) == 0 {
		return group(top, card(empty("No quota is set, so no client is throttled. klamm quota --help says how to set one."))), nil
	}
	quotas = slices.DeleteFunc(quotas, func(quota admin.Quota) bool { return !q.matches(quota.Entity.String()) })
	return group(top, card(q.form(nil, q.search("Filter by user, client ID or address"), submit("Apply")),
		pagedTable(q, quotas, []string{"Applies to.name", "Limits.text"}, func(quota admin.Quota) []any {
			return []any{entityInWords(quota.Entity), g.Map(slices.Sorted(maps.Keys(quota.Limits)), func(key string) g.Node {
				return el("div", el("strong.whole", limitInUnits(key, quota.Limits[key])), " ", el("span.mono.muted", key))
			})}
		}))), nil
}

func entityInWords(e admin.QuotaEntity) (nodes g.Group) {
	for _, kind := range slices.Backward(slices.Sorted(maps.Keys(e))) { // the user comes first
		name := pill(neutral, "default")
		if e[kind] != nil {
			name = el("strong", named(choose(*e[kind] == "", `""`, *e[kind])))
		}
		nodes = append(nodes, el("div", muted(kind), " ", name))
	}
	return nodes
}

func limitInUnits(key string, value float64) string {
	plain := strconv.FormatFloat(value, 'g', 10, 64)
	switch key {
	case "producer_byte_rate", "consumer_byte_rate":
		return choose(value < math.MaxInt64, size(int64(value)), plain+" B") + "/s"
	case "request_percentage":
		return plain + "% of a core"
	case "controller_mutation_rate":
		return plain + " partitions/s"
	case "connection_creation_rate":
		return plain + " connections/s"
	}
	return plain
}
