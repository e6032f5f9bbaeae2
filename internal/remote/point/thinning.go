package point

import (
	"slices"
	"time"
)

// Day is the longer of the two periods for which thinning keeps a point. Periods are in UTC.
const Day = 24 * time.Hour

// Schedule says at what age points are thinned to one an hour, and to one a day. 0 means never.
type Schedule struct{ HourlyAfter, DailyAfter time.Duration }

// Thins reports whether the schedule ever removes a point.
func (s Schedule) Thins() bool { return s != Schedule{} }

// Thinning says which of the older points stay. A point announces it before any is deleted, so that
// a thinned point can be told from a lost one.
type Thinning struct {
	// Of the points before BeforeMs, only those of KeptMs stay. KeptMs is in ascending order.
	BeforeMs int64   `json:"beforeMs"`
	KeptMs   []int64 `json:"keptMs,omitempty"`
}

// Removes reports whether the point of a time is thinned out.
func (t Thinning) Removes(timeMs int64) bool {
	_, kept := slices.BinarySearch(t.KeptMs, timeMs)
	return timeMs < t.BeforeMs && !kept
}

// period is an hour or a day.
type period struct {
	length time.Duration
	index  int64
}

func periodOf(length time.Duration, timeMs int64) period {
	return period{length, timeMs / length.Milliseconds()}
}

// Begins reports whether an hour or a day begins between two points.
func Begins(length time.Duration, previousMs, timeMs int64) bool {
	return periodOf(length, previousMs) != periodOf(length, timeMs)
}

// Thin returns the thinning that follows an earlier one. Each period keeps its first atomic point, or
// else its first point, and each pinned time keeps its point and the atomic one before it. An age
// counts from the newest atomic point, and by the store's clock too, so one wrong clock thins nothing.
func (s Schedule) Thin(points []Listed, earlier Thinning, pinnedMs []int64) Thinning {
	newest := slices.IndexFunc(points, func(p Listed) bool { return p.Atomic })
	if newest < 0 {
		return earlier
	}
	older := func(p Listed, age time.Duration) bool {
		return age > 0 && points[newest].TimeMs-p.TimeMs > age.Milliseconds() && points[newest].Written.Sub(p.Written) > age
	}
	next, kept := Thinning{BeforeMs: earlier.BeforeMs}, pinnedPoints(points, pinnedMs)
	first := make(map[period]ID) // the points of one period can be on both sides of an age
	for _, p := range slices.Backward(points) {
		for _, length := range []time.Duration{time.Hour, Day} {
			key := periodOf(length, p.TimeMs)
			if best, ok := first[key]; !earlier.Removes(p.TimeMs) && (!ok || (p.Atomic && !best.Atomic)) {
				first[key] = p.ID
			}
		}
		if older(p, s.HourlyAfter) || older(p, s.DailyAfter) {
			next.BeforeMs = max(next.BeforeMs, p.TimeMs+1)
		}
	}
	for _, p := range slices.Backward(points) {
		keep := !earlier.Removes(p.TimeMs)
		switch {
		case older(p, s.DailyAfter):
			keep = first[periodOf(Day, p.TimeMs)] == p.ID
		case older(p, s.HourlyAfter):
			keep = first[periodOf(time.Hour, p.TimeMs)] == p.ID
		}
		if p.TimeMs < next.BeforeMs && (keep || kept[p.ID]) {
			next.KeptMs = append(next.KeptMs, p.TimeMs)
		}
	}
	return next
}

// pinnedPoints returns the points of some times, and the last atomic point up to each of them.
func pinnedPoints(points []Listed, timesMs []int64) map[ID]bool {
	pinned := make(map[ID]bool)
	for _, ms := range slices.Compact(slices.Sorted(slices.Values(timesMs))) {
		for _, p := range points {
			if p.TimeMs == ms {
				pinned[p.ID] = true
			}
			if p.TimeMs <= ms && p.Atomic {
				pinned[p.ID] = true
				break
			}
		}
	}
	return pinned
}
