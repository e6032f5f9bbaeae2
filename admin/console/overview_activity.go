package console

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	g "maragu.dev/gomponents"

	"github.com/klamm/klamm/metadata/inspect"
)

// overviewRows is the length of the overview's lists of topics, groups and changes.
const overviewRows = 5

func (r *rates) trafficCard() g.Node {
	top := cardTop("Traffic", "Records/s, without internal topics", "/topics", "All topics")
	if len(r.topics) == 0 {
		return card(top, empty("The traffic appears once a topic has been sampled twice."))
	}
	busiest := slices.SortedFunc(maps.Keys(r.topics), func(a, b string) int {
		return cmp.Or(cmp.Compare(r.topics[b].records, r.topics[a].records), cmp.Compare(a, b))
	})
	var history g.Node
	if chart := plot(r.history); chart != nil {
		history = el("div.low", chart.withAxes("Records per second over time"))
	}
	return card(top, history, table(busiest[:min(len(busiest), overviewRows)], []string{"Topic.name", "Records/s.num", "Growth.num"}, func(topic string) []any {
		return []any{topicLink(topic), r.topics[topic].recordsText(), r.topics[topic].growthText()}
	}))
}

func (c *Console) lagCard(latest lagSummary) g.Node {
	top := cardTop("Lag", "The groups that are furthest behind", "/groups", "All groups")
	if len(latest.worst) == 0 {
		return card(top, empty(choose(latest.complete, "There are no groups.", "The lag is unknown so far.")))
	}
	return card(top, table(latest.worst, []string{"Group.name", "State", "Lag.num", "Over time.trend"}, func(d groupLag) []any {
		return []any{groupLink(d.id), groupState(d.state), d.text, c.lagTrend(d.id)}
	}))
}

// The overview does without the latest changes where they would delay it. Reading them also keeps
// the cluster's state in memory, which in a large cluster only a visit to the timeline should cause.
const (
	changesTimeout       = 3 * time.Second
	maxChangesPartitions = 100_000
)

func (c *Console) changesCard(ctx context.Context, partitions int) g.Node {
	top := cardTop("Latest changes", nil, "/timeline", "Timeline")
	if partitions > maxChangesPartitions {
		return card(top, empty("In a cluster of this size, only the timeline shows the changes."))
	}
	ctx, cancel := context.WithTimeout(ctx, changesTimeout)
	defer cancel()
	t, err := c.currentTimeline(ctx)
	if err != nil {
		return card(top, el("p.empty", advice("The changes are unknown: "+err.Error())))
	}
	var latest []step
	for _, s := range slices.Backward(t.Steps) {
		// The other steps are routine, such as the allocation of producer IDs.
		if category, headline := s.Summary(nil); category != inspect.OtherStep {
			latest = append(latest, step{s, category, clip(headline)})
		}
		if len(latest) == overviewRows {
			break
		}
	}
	return card(top, table(latest, []string{"When.tight.muted", "Kind.tight", "Change.name", "Cause.text.muted"}, func(s step) []any {
		return []any{
			ago(s.TimestampMs), pill(tone(s.category.String()), s.category),
			link(to("/timeline", "until", s.Last), breakable(s.headline)), breakable(clip(cmp.Or(s.Cause, "–"))),
		}
	}))
}
