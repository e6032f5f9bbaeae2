package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	g "maragu.dev/gomponents"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/inspect"
)

// parseMoment takes "" for now.
func parseMoment(text string) (inspect.At, error) {
	at, err := inspect.ParseAt(cmp.Or(strings.TrimSpace(text), "now"))
	if err != nil {
		return at, badRequestf("%v", err)
	}
	return at, nil
}

// emptyMoment is the moment before the first record.
const emptyMoment = "empty"

func momentOf(offset int64) string { return choose(offset < 0, emptyMoment, fmt.Sprint(offset)) }

func position(offset, timeMs int64) string {
	return choose(offset < 0, "before the first record", "offset "+number(offset)+", "+exactTime(timeMs))
}

// imageAt returns the state at a moment. It is empty before the cluster's first record.
func (v *viewer) imageAt(ctx context.Context, t *inspect.Timeline, moment string) (*metadata.Image, error) {
	if moment == emptyMoment {
		return metadata.Empty(), nil
	}
	at, err := parseMoment(moment)
	if err != nil {
		return nil, err
	}
	img, err := t.Image(at)
	if errors.Is(err, inspect.ErrBeforeTimeline) {
		err = v.metadataLog.ReadMetadataLog(ctx, func(src inspect.Source) (err error) {
			img, err = inspect.ReadImage(src, at)
			return err
		})
	}
	return img, err
}

// statePartition is a partition of an image.
type statePartition struct {
	topic string
	*metadata.Partition
}

func (p statePartition) String() string { return fmt.Sprintf("%s-%d", p.topic, p.ID) }

func (v *viewer) state(ctx context.Context, q query) (g.Node, error) {
	t, err := v.currentTimeline(ctx)
	if err != nil {
		return nil, err
	}
	img, err := v.imageAt(ctx, t, q.Get("at"))
	if err != nil {
		return nil, err
	}
	var rows []statePartition
	var partitions, offline, underReplicated int
	for topic := range img.Topics() {
		for p := range topic.Partitions() {
			impaired := p.Leader < 0 || len(p.ISR) < len(p.Replicas)
			partitions++
			if p.Leader < 0 {
				offline++
			} else if impaired {
				underReplicated++
			}
			if row := (statePartition{topic.Name, p}); q.matches(row.String()) && (impaired || !q.Has("impaired")) {
				rows = append(rows, row)
			}
		}
	}
	slices.SortStableFunc(rows, func(a, b statePartition) int { return usersFirst(a.topic, b.topic) })
	settings := q.Get("view") == "settings"
	return group(
		timelineTop("/state", "The cluster as of ", position(img.Offset(), img.TimestampMs()), "."),
		card(q.form(nil, q.field("At", "at", "offset, time, 5m or now"), submit("Go"), neighbours(q, t.Steps, img.Offset()))),
		el("dl.tiles", brokersTile(img), tile("Topics", number(img.NumTopics())), tile("Partitions", number(partitions)),
			alarmTile(bad, "Offline", offline), alarmTile(warn, "Under-replicated", underReplicated)),
		el("nav.tabs", q.viewTab("", "Partitions"), q.viewTab("settings", "Brokers, configs, ACLs and the rest")),
		card(q.form([]string{"at", "view"}, q.search("Filter"), g.If(!settings, q.impairedOnly()), submit("Apply")),
			g.Iff(settings, func() g.Node { return settingsTable(q, img) }), g.If(!settings, partitionsTable(q, rows, img.Offset()))),
	), nil
}

// neighbours names the step that led to a state, and links to the states before and after it.
func neighbours(q query, steps []inspect.Step, offset int64) g.Node {
	var last *inspect.Step
	var earlier, later string
	for i, s := range steps {
		if s.Last > offset {
			later = q.with("at", fmt.Sprint(s.Last))
			break
		}
		last = &steps[i]
	}
	for _, s := range slices.Backward(steps) {
		if last != nil && s.Last < last.Last {
			earlier = q.with("at", fmt.Sprint(s.Last))
			break
		}
	}
	return group(g.Iff(last != nil, func() g.Node {
		_, headline := last.Summary(nil)
		return el("span", muted("Last change: "), link(to("/timeline", "until", last.Last), breakable(clip(headline))))
	}), el("span.end.buttons", button(earlier, "← Earlier"), button(later, "Later →")))
}

func brokersTile(img *metadata.Image) g.Node {
	return chipsTile("Brokers", g.Map(slices.Collect(img.Brokers()), func(b *metadata.Broker) g.Node {
		badge := pill(good, b.ID, " up")
		if b.Fenced {
			badge = pill(bad, b.ID, " down")
		} else if b.InControlledShutdown {
			badge = pill(warn, b.ID, " shutting down")
		}
		return link(to("/timeline", "q", fmt.Sprint("brokers/", b.ID), "until", img.Offset()), badge)
	}))
}

func partitionsTable(q query, rows []statePartition, offset int64) g.Node {
	return pagedTable(q, rows, []string{"Partition.name", "State", "Leader", "Leader epoch", "Replicas", "ISR", "Eligible leaders", ".links"}, func(p statePartition) []any {
		return []any{
			named(p.String()), partitionState(p.Leader, p.Replicas, p.ISR), ids(p.Leader), p.LeaderEpoch, ids(p.Replicas...), ids(p.ISR...), ids(p.ELR...),
			link(to("/explain", "name", p, "at", offset), "Explain"),
		}
	})
}

func settingsTable(q query, img *metadata.Image) g.Node {
	return pagedTable(q, matching(q, inspect.Settings(img)), []string{"Path.mono.name.path", "Value.text"}, func(c inspect.Change) []any {
		_, value := c.Text()
		return []any{named(c.Path[1:]), el("div.scroll.content", breakable(value))}
	})
}

func matching(q query, changes []inspect.Change) []inspect.Change {
	return slices.DeleteFunc(changes, func(c inspect.Change) bool {
		from, to := c.Text()
		return !q.matches(c.Path, c.From, c.To, from, to)
	})
}

func (v *viewer) diff(ctx context.Context, q query) (g.Node, error) {
	q.Set("from", cmp.Or(q.Get("from"), "5m"))
	q.Set("to", cmp.Or(q.Get("to"), "now"))
	t, err := v.currentTimeline(ctx)
	if err != nil {
		return nil, err
	}
	before, err := v.imageAt(ctx, t, q.Get("from"))
	if err != nil {
		return nil, err
	}
	after, err := v.imageAt(ctx, t, q.Get("to"))
	if err != nil {
		return nil, err
	}
	changes := inspect.JoinACLs(inspect.Diff(before, after))
	var added, removed int
	for _, change := range changes {
		if change.From == "" {
			added++
		} else if change.To == "" {
			removed++
		}
	}
	counts := el("span.end.chips", pill(good, number(added), " added"), pill(warn, number(len(changes)-added-removed), " changed"), pill(bad, number(removed), " removed"))
	return group(
		timelineTop("/diff", "From ", position(before.Offset(), before.TimestampMs()), " to ", position(after.Offset(), after.TimestampMs()), "."),
		card(q.form(nil, q.field("From", "from", "offset, time or 5m"), q.field("To", "to", "offset, time or now"), q.search("Filter"), submit("Compare"), counts),
			pagedTable(q, matching(q, changes), []string{"Path.mono.name.path", "Before.text.quarter", "After.text.quarter"}, func(c inspect.Change) []any {
				was, is := c.Text()
				return []any{named(c.Path[1:]), el("del.scroll.content", breakable(was)), el("ins.scroll.content", breakable(is))}
			})),
	), nil
}

func (v *viewer) explain(ctx context.Context, q query) (g.Node, error) {
	candidates, err := inspect.ParseTopicOrPartition(q.Get("name"))
	if err != nil {
		return nil, badRequestf("%v", err)
	}
	at, err := parseMoment(q.Get("at"))
	if err != nil {
		return nil, err
	}
	t, err := v.currentTimeline(ctx)
	if err != nil {
		return nil, err
	}
	e, err := t.Explain(at, candidates...)
	if errors.Is(err, inspect.ErrBeforeTimeline) {
		err = v.metadataLog.ReadMetadataLog(ctx, func(src inspect.Source) (err error) {
			e, err = inspect.ReadExplanation(src, at, candidates...)
			return err
		})
	} else if err != nil {
		err = notFoundf("%v", err)
	}
	if err != nil {
		return nil, err
	}
	p := paginate(q, e.Partitions)
	return group(
		title(group(link("/timeline", "Timeline"), " / ", named(e.Topic)), nil, "Why each partition is in its state, as of "+position(e.Offset, e.TimestampMs)+"."),
		g.Map(p.rows, func(p inspect.PartitionExplanation) g.Node {
			history := to("/timeline", "q", fmt.Sprintf("topics/%s/partitions/%d", e.Topic, p.Partition), "until", e.Offset)
			return card(
				el("div.bar", el("h2", named(fmt.Sprint(e.Topic, "-", p.Partition))), partitionState(p.Leader, p.Replicas, p.ISR),
					el("span.links.end", link(history, "History"), link(to("/state", "at", e.Offset), "State"))),
				el("div.explanation", g.Map(p.Lines, func(line string) g.Node { return el("p", advice(line)) })))
		}),
		p.pager(),
	), nil
}
