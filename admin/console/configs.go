package console

import (
	"context"
	"slices"
	"strconv"
	"strings"

	g "maragu.dev/gomponents"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/base/urlsecret"
)

// configsCard lists the effective configs of a topic or a broker.
func (v *viewer) configsCard(ctx context.Context, q query, resource admin.ConfigResource) (g.Node, error) {
	entries, err := v.cluster.Configs(ctx, resource)
	if err != nil {
		return nil, err
	}
	entries = slices.DeleteFunc(entries, func(e admin.ConfigEntry) bool { return !q.matches(e.Name) || (q.Has("set") && e.IsDefault()) })
	return card(q.form([]string{"name", "id", "view"}, q.search("Filter by name"), q.checkbox("Hide defaults", "set"), submit("Apply")),
		pagedTable(q, entries, []string{"Name.mono.name.path", "Value.text", "Source.tight"}, func(e admin.ConfigEntry) []any {
			return []any{named(e.Name), configValue(e), pill(choose(e.IsDefault(), neutral, accent), words(strings.TrimSuffix(e.Source, "_CONFIG")))}
		})), nil
}

// configValue hides the secrets in a URL, which brokers send because its key is not a password.
func configValue(e admin.ConfigEntry) g.Node {
	if e.Value == nil {
		return muted(choose(e.Sensitive, "hidden", "null"))
	}
	value := []byte(grammar.WithUnit(e.Name, urlsecret.HideInConfig(e.Name, *e.Value)))
	if len(value) == 0 {
		return muted("empty")
	}
	return group(shortened(value, maxValueBytes), el("span.content", breakable(textOf(value, maxValueBytes))))
}

// retention says in words what a topic with these effective configs keeps.
func retention(entries []admin.ConfigEntry) string {
	values := map[string]string{}
	for _, e := range entries {
		if e.Value != nil {
			values[e.Name] = *e.Value
		}
	}
	ms, msErr := strconv.ParseInt(values["retention.ms"], 10, 64)
	bytes, bytesErr := strconv.ParseInt(values["retention.bytes"], 10, 64)
	if msErr != nil || bytesErr != nil {
		return "Unknown"
	}
	deletes, compacts := strings.Contains(values["cleanup.policy"], "delete"), strings.Contains(values["cleanup.policy"], "compact")
	var limits []string
	if deletes && ms >= 0 {
		limits = append(limits, "after "+exactDuration(ms))
	}
	if deletes && bytes >= 0 {
		limits = append(limits, "beyond "+size(bytes)+" per partition")
	}
	if len(limits) == 0 {
		return choose(compacts, "Compacted to the latest record of each key", "Unlimited")
	}
	return choose(compacts, "Compacted, and deleted ", "Deleted ") + strings.Join(limits, " or ")
}
