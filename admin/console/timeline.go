package console

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/klamm/klamm/metadata/inspect"
)

// maxTimelineBytes limits the memory for the recent metadata log. States before it are read
// from the cluster on demand.
const maxTimelineBytes = 64 << 20

// What the timeline shows of one step. Its diff has the rest.
const (
	maxStepEffects   = 3
	maxEffectChanges = 4
)

// currentTimeline reads what the metadata log has gained since the last call.
func (c *Console) currentTimeline(ctx context.Context) (t *inspect.Timeline, err error) {
	select {
	case c.following <- struct{}{}:
		defer func() { <-c.following }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	err = c.cfg.MetadataLog.ReadMetadataLog(ctx, func(src inspect.Source) (err error) {
		t, err = c.follower.Update(src)
		return err
	})
	return t, err
}

type timelinePage struct {
	First, Last int64 // offsets
	Lanes       []lane
	From, To    time.Time // of the lanes
	Table       paged[shownStep]
}

// shownStep is a step with its summary, and with effects if it is on the page.
type shownStep struct {
	inspect.Step
	Category inspect.Category
	Headline string
	Effects  []shownEffect
	More     int // records without an effect on the page
}

// Before is the offset of the state before the step.
func (s shownStep) Before() int64 { return s.First - 1 }

type shownEffect struct {
	Subject, Action string
	Changes         []shownChange
}

type shownChange struct{ Path, From, To string }

func showChange(c inspect.Change) shownChange {
	from, to := c.Text()
	return shownChange{strings.TrimPrefix(c.Path, "/"), from, to}
}

func (c *Console) timeline(ctx context.Context, q query) (any, error) {
	until, err := parseMoment(q.Get("until"))
	if err != nil {
		return nil, err
	}
	// A filter is the path of an object, or else a text to search for.
	var only *inspect.Object
	if o, err := inspect.ParsePath(strings.TrimSpace(q.Get("q"))); err == nil {
		only = &o
	}
	t, err := c.currentTimeline(ctx)
	if err != nil {
		return nil, err
	}
	var steps []shownStep // newest first
	text := q.filterText()
	for _, s := range slices.Backward(t.Steps) {
		if only != nil && s.Concerns(*only) || only == nil && (text == "" || s.Mentions(text)) {
			shown := shownStep{Step: s}
			shown.Category, shown.Headline = s.Summary(only)
			steps = append(steps, shown)
		}
	}
	p := timelinePage{First: t.Base.Offset() + 1, Last: t.Latest.Offset()}
	if len(steps) > 0 {
		p.From, p.To = time.UnixMilli(steps[len(steps)-1].TimestampMs), time.UnixMilli(steps[0].TimestampMs)
		p.Lanes = drawLanes(q, steps, p.From.UnixMilli(), p.To.UnixMilli())
	}
	p.Table = paginate(q, slices.DeleteFunc(steps, func(s shownStep) bool {
		return until.Excludes(s.Last, s.TimestampMs) || q.Has("kind") && q.Get("kind") != s.Category.String()
	}))
	return p, addEffects(t, p.Table.Rows, only)
}

func addEffects(t *inspect.Timeline, rows []shownStep, only *inspect.Object) error {
	var oldestFirst []inspect.Step
	for _, row := range slices.Backward(rows) {
		oldestFirst = append(oldestFirst, row.Step)
	}
	all, err := t.Effects(oldestFirst, only, maxStepEffects)
	for i, effects := range all {
		row := &rows[len(rows)-1-i]
		row.More = row.Len() - len(effects)
		for _, e := range effects {
			if changes := mainChanges(e.Changes); len(changes) > 0 || row.Len() > 1 {
				row.Effects = append(row.Effects, shownEffect{e.Subject, e.Action, changes})
			}
		}
	}
	return err
}

// bookkeeping are the parts of paths that the timeline leaves to the diff.
var bookkeeping = []string{"partitionEpoch", "leaderEpoch", "directories", "logDirs", "incarnationId", "isMigratingZkBroker", "zkMigrationReady", "/minSupportedVersion", "/maxSupportedVersion", "/securityProtocol"}

func mainChanges(changes []inspect.Change) (shown []shownChange) {
	for _, c := range changes {
		empty := c.From == "" && (c.To == "[]" || c.To == "null" || c.To == "false")
		if !empty && len(shown) < maxEffectChanges && !slices.ContainsFunc(bookkeeping, func(part string) bool { return strings.Contains(c.Path, part) }) {
			shown = append(shown, showChange(c))
		}
	}
	return shown
}

// laneSlots is the number of intervals into which the lanes divide the time.
const laneSlots = 120

// lane shows when the steps of one category happened.
type lane struct {
	Category inspect.Category
	Steps    int
	Marks    []mark
}

// mark stands for the steps in one interval. It links to the newest of them.
type mark struct {
	X, Title, Link string
	Radius         int

	steps, records int
}

func drawLanes(q query, steps []shownStep, fromMs, toMs int64) []lane {
	var lanes []lane
	for category := range inspect.OtherStep + 1 {
		l := lane{Category: category}
		var slots [laneSlots + 1]mark
		for _, s := range steps {
			if s.Category != category {
				continue
			}
			slot := max(0, min(laneSlots, laneSlots*(s.TimestampMs-fromMs)/max(toMs-fromMs, 1)))
			m := &slots[slot]
			if m.steps == 0 {
				m.X, m.Link = percent(1+98*float64(slot)/laneSlots), q.With("until", fmt.Sprint(s.Last), "kind", "")
				m.Title = time.UnixMilli(s.TimestampMs).UTC().Format(time.DateTime) + ": " + clip(s.Headline)
			}
			l.Steps, m.steps, m.records = l.Steps+1, m.steps+1, m.records+s.Len()
		}
		for _, m := range slots {
			if m.steps > 1 {
				m.Title += fmt.Sprintf(" (and %d earlier)", m.steps-1)
			}
			if m.Radius = min(7, 3+len(fmt.Sprint(m.records))); m.steps > 0 {
				l.Marks = append(l.Marks, m)
			}
		}
		if l.Steps > 0 {
			lanes = append(lanes, l)
		}
	}
	return lanes
}
