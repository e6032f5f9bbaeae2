package point

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/klamm/klamm/internal/remote"
)

// Lost returns those objects of a point that a listing lacks or shows too short. A page stands for
// the objects that it lists.
func (b Backup) Lost(ctx context.Context, p *Point, sizes map[Object]int64) ([]Object, error) {
	lost := make(map[Object]bool)
	err := b.walk(ctx, p, make(pages), func(listed Object, r Range, err error) error {
		if remote.IsLost(err) || !r.In(sizes) {
			lost[listed] = true
			return nil
		}
		return err
	})
	return slices.Sorted(maps.Keys(lost)), err
}

// Ranges returns the ranges of a point by their objects, in the order of their positions. It leaves out
// those in pages that are lost, which Lost finds.
func (b Backup) Ranges(ctx context.Context, p *Point) (map[Object][]Range, error) {
	all := make(map[Object][]Range)
	err := b.walk(ctx, p, make(pages), func(_ Object, r Range, err error) error {
		all[r.Object] = append(all[r.Object], r)
		if remote.IsLost(err) {
			return nil
		}
		return err
	})
	for _, ranges := range all {
		slices.SortFunc(ranges, ByPosition)
	}
	return all, err
}

// pages has the lowest offset from which a walk has visited each page's extents.
type pages map[Object]int64

// walk visits all ranges of a point, each with the object through which the point lists it. The
// error is that of reading a page. It skips the pages that earlier walks have covered.
func (b Backup) walk(ctx context.Context, p *Point, expanded pages, visit func(listed Object, r Range, err error) error) error {
	for _, t := range p.Topics {
		for _, partition := range t.Partitions {
			for _, listed := range partition.Extents {
				if from, ok := expanded[listed.Object]; ok && from <= max(partition.From, listed.Base) {
					continue
				}
				extents, err := b.Expand(ctx, listed, partition.From)
				if listed.IsPage() {
					expanded[listed.Object] = partition.From
					err = visit(listed.Object, listed.Range, err)
				}
				for i := 0; i < len(extents) && err == nil; i++ {
					err = visit(listed.Object, extents[i].Range, nil)
				}
				if err != nil {
					return err
				}
			}
		}
	}
	return visit(p.Metadata.Object, p.Metadata.Range, nil)
}

// retained returns how many of the newest points stay. They include the last atomic point that is
// older than keepFromMs, and older than the delay by the store's clock too.
func retained(points []Listed, keepFromMs int64, delay time.Duration) int {
	for i, p := range points {
		if p.Atomic && p.TimeMs < keepFromMs && points[0].Written.Sub(p.Written) > delay {
			return i + 1
		}
	}
	return len(points)
}

// Retention says which points stay.
type Retention struct {
	// Points expire if they are from before KeepFromMs, and older than Delay by the store's clock too.
	KeepFromMs int64
	Delay      time.Duration
	// Thinning must be that of a stored point. PinnedMs are the times of points that it does not remove.
	Thinning Thinning
	PinnedMs []int64
}

// Collect deletes those of the listed points that have expired or are thinned out, and then those of
// the listed objects that no other point has or will have. The points must be listed after the objects.
// It returns the points that stay.
func (b Backup) Collect(ctx context.Context, points []Listed, sizes map[Object]int64, r Retention) (left []Listed, _ error) {
	keep, pinned := retained(points, r.KeepFromMs, r.Delay), pinnedPoints(points, r.PinnedMs)
	if keep == 0 || points[keep-1].TimeMs >= max(r.KeepFromMs, r.Thinning.BeforeMs) || points[0].TimeMs < r.Thinning.BeforeMs {
		return points, nil
	}
	var expired, garbage []string
	for i, p := range points {
		if i < keep && (i == keep-1 || pinned[p.ID] || !r.Thinning.Removes(p.TimeMs)) {
			left = append(left, p)
		} else {
			expired = append(expired, b.Key(p.ID))
		}
	}
	used, err := b.needed(ctx, left, r.Thinning.BeforeMs)
	if err != nil {
		return nil, err
	}
	for _, o := range slices.Sorted(maps.Keys(sizes)) {
		if !used.has(o) {
			garbage = append(garbage, b.DataKey(o))
		}
	}
	slices.Reverse(expired)
	if err := remote.DeleteAll(ctx, b.Store, expired); err != nil {
		return nil, err
	}
	return left, remote.DeleteAll(ctx, b.Store, garbage)
}

// usage says which objects some points or their successors can have.
type usage struct {
	listed map[Object]bool
	// Successors can add any object from settledMs on. A damaged point can have any up to its own time.
	settledMs, damagedMs int64
}

func (u usage) has(o Object) bool {
	return u.listed[o] || o.TimeMs() >= u.settledMs || o.TimeMs() <= u.damagedMs
}

// needed reads all points before thinnedMs, and of the others only those whose predecessor is not among
// them. A damaged one is no error, because it would stop the thinning and the expiry for as long as it stays.
func (b Backup) needed(ctx context.Context, points []Listed, thinnedMs int64) (usage, error) {
	oldestMs, later := points[0].TimeMs, make(map[int64]bool)
	for _, l := range points {
		if l.TimeMs >= thinnedMs {
			oldestMs, later[l.TimeMs] = l.TimeMs, true
		}
	}
	later[oldestMs] = false // an expired point can have the oldest time too
	used := usage{listed: make(map[Object]bool), settledMs: oldestMs}
	expanded := make(pages)
	for _, l := range points {
		if later[l.PreviousMs] {
			continue
		}
		p, err := b.Read(ctx, l.ID)
		if err == nil {
			err = b.walk(ctx, p, expanded, func(_ Object, r Range, err error) error {
				used.listed[r.Object] = true
				return err
			})
		}
		switch {
		case remote.IsLost(err):
			used.damagedMs = max(used.damagedMs, l.TimeMs)
		case err != nil:
			return usage{}, err
		case l.TimeMs >= thinnedMs:
			used.settledMs = min(used.settledMs, p.SettledMs)
		}
	}
	return used, nil
}
