package console

import (
	"context"
	"slices"
	"time"

	g "maragu.dev/gomponents"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
)

// sampleMirrors finds out whether the menu needs the page. After an error, it stays as it is.
func (v *viewer) sampleMirrors(ctx context.Context) {
	if all, err := v.cluster.MirrorsIfEnabled(ctx); err == nil {
		v.hasMirrors.Store(len(all) > 0)
	}
}

func (v *viewer) mirrors(ctx context.Context, q query) (g.Node, error) {
	top := title("Mirrors", nil, "A mirror copies topics and group offsets from another cluster. A kept topic is one that the source has deleted. A dash means unknown.")
	all, err := v.cluster.Mirrors(ctx)
	if err != nil {
		return top, err
	}
	v.hasMirrors.Store(len(all) > 0)
	if len(all) == 0 {
		return group(top, card(el("p.empty", advice("The cluster has no mirror. See docs/operate/move-in.md and docs/operate/standby.md.")))), nil
	}
	// The parameter page can page only one table.
	shown := all[max(0, slices.IndexFunc(all, func(m *admin.Mirror) bool { return m.Name == q.Get("name") }))]
	return group(top, el("nav.tabs", g.Map(all, func(m *admin.Mirror) g.Node {
		return tab(to("/mirrors", "name", m.Name), m == shown, m.Name, " ", g.If(!m.IsHealthy(), pill(bad, "problem")), g.If(m.Paused, pill(warn, "paused")))
	})), mirrorStatus(q, shown)), nil
}

func mirrorStatus(q query, m *admin.Mirror) g.Node {
	var remarks []string
	if m.Waiting != "" {
		remarks = append(remarks, "Newer group offsets wait: "+m.Waiting)
	}
	if m.HiddenTopics > 0 {
		remarks = append(remarks, "Describe is missing for "+counted(m.HiddenTopics, "more topic")+".")
	}
	topics := slices.DeleteFunc(slices.Clone(m.Topics), func(t *admin.MirrorTopic) bool { return !q.matches(t.Name) })
	slices.SortStableFunc(topics, func(a, b *admin.MirrorTopic) int { return mirrorRank(a) - mirrorRank(b) })
	pattern := func(text string) g.Group { return group(g.If(text != "", el("code", breakable(clip(text))))) }
	return group(notice(bad, m.Problems), notice(warn, remarks),
		el("dl.tiles", tile("Topics", number(len(m.Topics))), tile("Copy rate", size(m.BytesPerSecond), "/s"), tile("Age of group offsets", age(m.OffsetsAgeMs)),
			g.Iff(m.FirstCopy != nil, func() g.Node {
				return group(tile("First copy", number(m.FirstCopy.Copied), el("small", " of ", number(m.FirstCopy.Total))), tile("Time left", age(m.FirstCopy.LeftMs)))
			})),
		el("dl.tiles", chipsTile("Source cluster", pattern(m.SourceClusterID)), chipsTile("Topic pattern", pattern(m.TopicPattern)), chipsTile("Group pattern", pattern(m.GroupPattern))),
		card(q.form([]string{"name"}, q.search("Filter"), submit("Apply")),
			pagedTable(q, topics, []string{"Topic.name", "State", "Lag.num", "Behind.num", "Problems.text"}, func(t *admin.MirrorTopic) []any {
				problems := g.Map(t.Problems, func(problem string) g.Node { return el("div", advice(problem)) })
				stage := m.Stage(t)
				if t.State == string(mirrorstate.Promoted) || t.SourceDeleted {
					return []any{topicLink(t.Name), pill(neutral, stage), "", "", problems}
				}
				return []any{topicLink(t.Name), pill(choose(len(t.Problems) > 0, bad, choose(stage == string(mirrorstate.Mirroring), good, warn)), stage), number(t.Lag), age(t.BehindMs), problems}
			})))
}

// mirrorRank puts the topics with problems first, and those that the source has deleted last.
func mirrorRank(t *admin.MirrorTopic) int {
	switch {
	case t.SourceDeleted:
		return 2
	case len(t.Problems) == 0:
		return 1
	}
	return 0
}

// age formats milliseconds, which are negative if they are unknown.
func age(ms int64) string {
	return choose(ms < 0, "–", elapsed(time.UnixMilli(0), time.UnixMilli(ms)))
}
