package backup

import (
	"time"

	"github.com/klamm/klamm/internal/remote/point"
)

// A slow partition adds a small extent to a shared object at each point. Such extents are uploaded
// again as one, so that points stay small, restores need few requests, and shared objects can expire.
const (
	// fanout extents of one level become one of the next.
	fanout = 16
	// maxSharedAge is when a partition leaves a shared object at the latest. With thinning, it does
	// so at the start of each day instead.
	maxSharedAge = 6 * time.Hour
	// agedLevel is the level of an extent that was merged because of its age.
	agedLevel = 100
)

// sizes derives the thresholds from Config.ObjectBytes. The comments give the defaults.
type sizes int64

func (s sizes) object() int64   { return int64(s) }
func (s sizes) own() int64      { return int64(s) / 4 }   // 16 MiB get an object of their own
func (s sizes) agedOwn() int64  { return int64(s) / 64 }  // so does 1 MiB after maxSharedAge
func (s sizes) dailyOwn() int64 { return int64(s) >> 10 } // and 64 KiB at the start of a day
func (s sizes) tiny() int64     { return int64(s) >> 14 } // 4 KiB are merged at once

// merge says how the next batches of a partition are stored.
type merge struct {
	// keep is how many extents stay. The batches of the others are uploaded with the new ones.
	keep   int
	shared bool
	level  int8
}

// firstShared returns where the shared extents at the end begin.
func firstShared(extents []point.Extent) int {
	i := len(extents)
	for i > 0 && extents[i-1].Shared {
		i--
	}
	return i
}

// appendOnly keeps all extents.
func (s sizes) appendOnly(extents []point.Extent, newBytes int64) merge {
	return merge{keep: len(extents), shared: newBytes < s.own()}
}

// moment is the time of a round.
type moment struct {
	timeMs, previousMs int64
	// thinned is set if the first points of hours and days outlive the others. Each would keep all the
	// small extents that it lists, so it gets as few as possible.
	thinned bool
}

func (t moment) begins(period time.Duration) bool {
	return t.thinned && point.Begins(period, t.previousMs, t.timeMs)
}

func (s sizes) merge(extents []point.Extent, newBytes int64, now moment) merge {
	first, m := firstShared(extents), s.appendOnly(extents, newBytes)
	switch total := point.Bytes(extents[first:]) + newBytes; {
	case now.begins(point.Day):
		return merge{keep: first, shared: total < s.dailyOwn(), level: agedLevel}
	case now.begins(time.Hour) && total < s.own():
		for m.keep > first && extents[m.keep-1].Level < agedLevel {
			m.keep--
		}
		return merge{keep: m.keep, shared: true, level: agedLevel}
	case first == len(extents):
		return m
	case !now.thinned && now.timeMs-extents[first].Object.TimeMs() > maxSharedAge.Milliseconds():
		return merge{keep: first, shared: total < s.agedOwn(), level: agedLevel}
	case newBytes == 0:
		return m
	case total >= s.own() || total <= s.tiny():
		return merge{keep: first, shared: total < s.own()}
	}
	for i := m.keep - (fanout - 1); i >= first && extents[i].Level <= m.level; i -= fanout - 1 {
		m.keep, m.level = i, m.level+1
	}
	return m
}
