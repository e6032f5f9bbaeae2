package console

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	g "maragu.dev/gomponents"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/internal/changes"
	"github.com/klamm/klamm/metadata/inspect"
)

// overviewRows is the length of the overview's lists of topics, groups and changes.
const overviewRows = 5

func (v *viewer) trafficCard(latest *rates) g.Node {
	remark := "Records/s, without internal topics"
	if latest.unsampled > 0 {
		remark += " and the last " + number(latest.unsampled) + " partitions by name"
	}
	top := cardTop("Traffic", remark, to("/topics", "sort", byRate), "All topics")
	if len(latest.busiest) == 0 {
		return card(top, empty("The traffic appears once a topic has been sampled twice."))
	}
	history := v.trendChart(clusterRate, "", "Records per second over time")
	return card(top, history, table(latest.busiest, []string{"Topic.name", "Records/s.num", v.diskColumn("Growth.num")}, func(t topicTraffic) []any {
		return []any{topicLink(t.name), t.recordsText(), t.growthText()}
	}))
}

// withUnknownTraffic returns the rows of the traffic card for topics that have not been sampled twice.
func withUnknownTraffic(topics []admin.TopicSummary) (rows []topicTraffic) {
	for _, t := range topics {
		if !isInternal(t.Name) && len(rows) < overviewRows {
			rows = append(rows, topicTraffic{t.Name, unknownRate()})
		}
	}
	return rows
}

func (v *viewer) lagCard(latest *lagSummary) g.Node {
	shown := choose(len(latest.worst) < latest.groups, number(len(latest.worst))+" of "+number(latest.groups), "the")
	top := cardTop("Lag", "The total, and "+shown+" groups, the active ones first", "/groups", "All groups")
	if len(latest.worst) == 0 {
		return card(top, empty(choose(latest.complete, "There are no groups that "+v.principal()+" may describe.", "The lag is unknown so far.")))
	}
	history := v.trendChart(clusterLag, "", "Total lag over time")
	return card(top, history, table(latest.worst, []string{"Group.name", "State", "Lag.num", "Over time.trend"}, func(d laggingGroup) []any {
		return []any{groupLink(d.id), groupState(d.state), d.text, v.lagTrend(d.id)}
	}))
}

// The overview does without the latest changes where they would delay it. Reading them also keeps
// the cluster's state in memory, which in a large cluster only a visit to the timeline should cause.
const (
	changesTimeout       = 3 * time.Second
	maxChangesPartitions = 100_000
	// recentRecords is how many of the newest records are folded into the latest changes.
	recentRecords = 1000
)

func (v *viewer) changesCard(ctx context.Context, partitions int) g.Node {
	top := cardTop("Latest changes", nil, "/timeline", "Timeline")
	if partitions > maxChangesPartitions {
		return card(top, empty("In a cluster of this size, only the timeline shows the changes."))
	}
	ctx, cancel := context.WithTimeout(ctx, changesTimeout)
	defer cancel()
	t, err := v.updateTimeline(ctx, followerLease)
	if errors.Is(err, errNoFollower) {
		return card(top, empty("Open the timeline to see the changes."))
	}
	if err != nil {
		return card(top, el("p.empty", advice("The changes are unknown: "+err.Error())))
	}
	latest, err := latestSteps(t)
	if err != nil {
		return card(top, el("p.empty", advice("The changes are unknown: "+err.Error())))
	}
	return card(top, table(latest, []string{"When.tight.muted", "Kind.tight", "Change.name", "Cause.text.muted"}, func(s step) []any {
		return []any{
			ago(s.TimestampMs), pill(tone(s.category.String()), s.category),
			link(to("/timeline", "until", s.Last), breakable(s.headline)), breakable(clip(cmp.Or(s.Cause, "–"))),
		}
	}))
}

// latestSteps returns the newest lines of klamm metadata history, each with the last of its steps.
func latestSteps(t *inspect.Timeline) (latest []step, _ error) {
	first := len(t.Steps)
	for records := 0; first > 0 && records < recentRecords; records += t.Steps[first].Len() {
		first--
	}
	steps := t.Steps[first:]
	all, err := changes.Describe(t, steps, nil, true)
	for _, line := range slices.Backward(changes.Fold(all)) {
		s := steps[slices.IndexFunc(steps, func(s inspect.Step) bool { return s.Last >= line[len(line)-1].Offset })]
		// The other steps are routine, such as the allocation of producer IDs.
		if category, _ := s.Summary(nil); category != inspect.OtherStep && len(latest) < overviewRows {
			s.Cause = line.Cause()
			latest = append(latest, step{s, category, clip(line.String())})
		}
	}
	return latest, err
}
