package console

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	g "maragu.dev/gomponents"

	"github.com/klamm/klamm/internal/changes"
	"github.com/klamm/klamm/metadata/inspect"
)

// What the timeline shows of one step. Its diff has the rest.
const (
	maxStepEffects   = 3
	maxEffectChanges = 4
)

// timelineTop is the heading and the tabs that the pages about the metadata log share.
func timelineTop(current string, subtitle ...any) g.Node {
	page := func(href, label string) g.Node { return tab(href, href == current, label) }
	return group(title("Timeline", nil, group(subtitle...)),
		el("nav.tabs", page("/timeline", "Changes"), page("/state", "State at a moment"), page("/diff", "Compare two moments")))
}

// step is a step with its summary.
type step struct {
	inspect.Step
	category inspect.Category
	headline string
}

func (v *viewer) timeline(ctx context.Context, q query) (g.Node, error) {
	until, err := parseMoment(q.Get("until"))
	if err != nil {
		return nil, err
	}
	// A filter is the path of an object, or else a text to search for.
	var only *inspect.Object
	if o, err := inspect.ParsePath(strings.TrimSpace(q.Get("q"))); err == nil {
		only = &o
	}
	t, err := v.currentTimeline(ctx)
	if err != nil {
		return nil, err
	}
	// A partition's name is also part of others, and of few headlines. A topic's stays a text, which finds similar names.
	meanings, _ := inspect.ParseTopicOrPartition(strings.TrimSpace(q.Get("q"))) // the filter may be any text
	if only == nil && len(meanings) > 0 && meanings[0].Kind() == inspect.KindPartition && inspect.Exists(t.Latest, meanings[0].String()) {
		only = &meanings[0]
	}
	var steps []step // newest first
	text, kind := q.filterText(), q.Get("kind")
	for _, s := range slices.Backward(t.Steps) {
		if (only != nil && s.Concerns(*only)) || (only == nil && (text == "" || s.Mentions(text))) {
			category, headline := s.Summary(only)
			steps = append(steps, step{s, category, clip(headline)})
		}
	}
	overview := lanes(q, steps)
	p := paginate(q, slices.DeleteFunc(steps, func(s step) bool {
		return until.Excludes(s.Last, s.TimestampMs) || (kind != "" && kind != s.category.String())
	}))
	list, err := stepList(t, p.rows, only)
	return group(
		timelineTop("/timeline", "Every change of the metadata log and its cause, from offset ", number(t.Base.Offset()+1), " to ", number(t.Latest.Offset()), ".",
			choose(t.Base.Offset() < 0, "", " The timeline reaches back to "+exactTime(t.Base.TimestampMs())+".")),
		overview,
		card(q.form([]string{"kind"}, q.search("Text, or a path such as topics/orders or brokers/1"), q.field("Until", "until", "offset, time or 5m"),
			submit("Apply"), g.If(text+kind+q.Get("until") != "", link("/timeline", "Clear filters"))), list, p.pager()),
	), err
}

func stepList(t *inspect.Timeline, steps []step, only *inspect.Object) (g.Node, error) {
	if len(steps) == 0 {
		return empty("Nothing to show."), nil
	}
	var oldestFirst []inspect.Step
	for _, s := range slices.Backward(steps) {
		oldestFirst = append(oldestFirst, s.Step)
	}
	effects, err := t.Effects(oldestFirst, only, maxStepEffects)
	if err != nil {
		return nil, err
	}
	var items g.Group
	for i, s := range steps {
		items = append(items, s.item(effects[len(steps)-1-i]))
	}
	return el("ol.steps", items), nil
}

func (s step) item(effects []inspect.Effect) g.Node {
	date, clock, _ := strings.Cut(exactTime(s.TimestampMs), " ")
	more := s.Len() - len(effects)
	return el("li."+s.category.String(),
		el("div.when", mono(clock), el("small", date)),
		el("div.what",
			el("h3", breakable(s.headline)),
			g.If(s.Cause != "", el("p.cause", el("span", "Cause"), " ", breakable(clip(s.Cause)))),
			g.Map(effects, func(e inspect.Effect) g.Node {
				chips := changeChips(e.Changes)
				return g.If(len(chips) > 0 || s.Len() > 1,
					el("div.effect", el("span.subject", breakable(clip(e.Subject))), el("span.chips", choose[any](len(chips) > 0, chips, e.Action))))
			}),
			g.If(more > 0, el("div.effect.muted", "and ", number(more), choose(more > 1, " more records", " more record")))),
		el("div.links",
			el("div", link(to("/state", "at", s.Last), "State"), link(to("/diff", "from", momentOf(s.First-1), "to", s.Last), "Diff"),
				link(to("/diff", "from", s.Last, "to", "now"), "Since")),
			el("small", "offset ", s.First, g.If(s.Last > s.First, group("–", s.Last)), " · epoch ", s.Epoch)))
}

func changeChips(fields []inspect.Change) (chips g.Group) {
	for _, c := range changes.Notable(fields) {
		from, to := c.Text()
		chips = append(chips, el("code", breakable(clip(c.Path)), " ", g.If(from != "", group(el("del", breakable(clip(from))), " → ")), el("ins", breakable(clip(cmp.Or(to, "removed"))))))
		if len(chips) == maxEffectChanges {
			break
		}
	}
	return chips
}

// laneSlots is the number of intervals into which the lanes divide the time.
const laneSlots = 120

// lanes shows when the steps of each category happened. The steps are sorted newest first.
func lanes(q query, steps []step) g.Node {
	if len(steps) == 0 {
		return nil
	}
	fromMs, toMs := steps[len(steps)-1].TimestampMs, steps[0].TimestampMs
	var rows g.Group
	for category := range inspect.OtherStep + 1 {
		var slots [laneSlots + 1][]*step
		count := 0
		for i := range steps {
			if s := &steps[i]; s.category == category {
				slot := max(0, min(laneSlots, laneSlots*(s.TimestampMs-fromMs)/max(toMs-fromMs, 1)))
				slots[slot], count = append(slots[slot], s), count+1
			}
		}
		if count == 0 {
			continue
		}
		var marks g.Group
		for slot, steps := range slots {
			if len(steps) > 0 {
				marks = append(marks, mark(q, 1+98*float64(slot)/laneSlots, steps))
			}
		}
		name := category.String()
		chosen := q.Get("kind") == name
		rows = append(rows,
			el("a.lane."+name, attrs("href", q.with("kind", choose(chosen, "", name))), g.If(chosen, g.Attr("aria-current", "true")), name, el("small", number(count))),
			el("svg."+name, attrs("height", "22"), el("line", attrs("x1", "0", "x2", "100%", "y1", "11", "y2", "11")), marks))
	}
	return el("section.card.lanes", rows, timeAxis(time.UnixMilli(fromMs), time.UnixMilli(toMs)))
}

// mark stands for the steps of one interval, and links to the newest. It grows with their records.
func mark(q query, x float64, steps []*step) g.Node {
	newest, records := steps[0], 0
	for _, s := range steps {
		records += s.Len()
	}
	radius := min(7, 3+len(fmt.Sprint(records)))
	return link(q.with("until", fmt.Sprint(newest.Last), "kind", ""), el("circle", attrs("cx", percent(x)+"%", "cy", "11", "r", fmt.Sprint(radius)),
		el("title", exactTime(newest.TimestampMs), ": ", newest.headline, g.If(len(steps) > 1, group(" (and ", len(steps)-1, " earlier)")))))
}
