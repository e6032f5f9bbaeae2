package point

import (
	"fmt"
	"slices"

	"github.com/klamm/klamm/internal/base/grammar"
)

// Loss is a span of time in which points are missing that have neither expired nor been thinned out.
type Loss struct {
	// ToMs is the time of the newest missing point, and identifies the loss. No point before FromMs is missing.
	FromMs int64 `json:"fromMs"`
	ToMs   int64 `json:"toMs"`
	// Released is set once an operator has accepted the loss.
	Released bool `json:"released,omitempty"`
}

func (l Loss) String() string {
	if l.FromMs == 0 {
		return "all recovery points up to " + grammar.FormatTime(l.ToMs)
	}
	return fmt.Sprintf("recovery points from between %s and %s", grammar.FormatTime(l.FromMs), grammar.FormatTime(l.ToMs))
}

// Covers reports whether the loss includes the point of a time.
func (l Loss) Covers(timeMs int64) bool { return l.FromMs <= timeMs && timeMs <= l.ToMs }

// ExpectedFromMs returns the time from which no point has expired, as far as this point knows.
func (p *Point) ExpectedFromMs() int64 { return max(p.ExpiredMs, p.KeepFromMs, p.OldestMs) }

// Gaps returns where a listing lacks points that this point expects, the newest first. It leaves out
// the losses that the point has recorded. The listing must be from after the point was written, and
// no collection may have followed a later point.
func (p *Point) Gaps(points []Listed) (gaps []Loss) {
	var listedMs, missingMs []int64
	for _, l := range slices.Backward(points) {
		listedMs = append(listedMs, l.TimeMs)
	}
	expect := func(ms int64) {
		_, listed := slices.BinarySearch(listedMs, ms)
		if !listed && !slices.ContainsFunc(p.Losses, func(l Loss) bool { return l.Covers(ms) }) {
			missingMs = append(missingMs, ms)
		}
	}
	fromMs := p.ExpectedFromMs()
	for _, l := range points {
		if l.PreviousMs >= max(fromMs, 1) && !p.Thinning.Removes(l.PreviousMs) {
			expect(l.PreviousMs)
		}
	}
	for _, ms := range p.Thinning.KeptMs {
		if ms >= fromMs {
			expect(ms)
		}
	}
	for _, h := range p.Holds {
		expect(h.PointMs)
	}
	slices.Sort(missingMs)
	for _, ms := range slices.Backward(missingMs) {
		if n := len(gaps); n > 0 && gaps[n-1].Covers(ms) {
			continue
		}
		gap := Loss{FromMs: min(fromMs, ms), ToMs: ms}
		if i, _ := slices.BinarySearch(listedMs, ms); i > 0 {
			gap.FromMs = listedMs[i-1] + 1
		}
		gaps = append(gaps, gap)
	}
	return gaps
}

// maxLosses limits those that a point lists.
const maxLosses = 16

// WithLoss returns losses and a further one, unless they cover that. At the limit, the last one grows.
func WithLoss(losses []Loss, next Loss) []Loss {
	if slices.ContainsFunc(losses, func(l Loss) bool { return l.Covers(next.ToMs) }) {
		return losses
	}
	last := len(losses) - 1
	if len(losses) >= maxLosses {
		next = Loss{FromMs: min(next.FromMs, losses[last].FromMs), ToMs: max(next.ToMs, losses[last].ToMs)}
		losses = losses[:last]
	}
	return append(slices.Clip(losses), next)
}
