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
	err := b.walk(ctx, p, func(listed Object, r Range, err error) error {
		if remote.IsLost(err) || !r.In(sizes) {
			lost[listed] = true
			return nil
		}
		return err
	})
	return slices.Sorted(maps.Keys(lost)), err
}

// walk visits all ranges of a point, each with the object through which the point lists it. The
// error is that of reading a page.
func (b Backup) walk(ctx context.Context, p *Point, visit func(listed Object, r Range, err error) error) error {
	for _, t := range p.Topics {
		for _, partition := range t.Partitions {
			for _, listed := range partition.Extents {
				extents, err := b.Expand(ctx, listed, partition.From)
				if listed.IsPage() {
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

// Collect deletes the points that have expired, and then those of the listed objects that no other
// point has or will have.
func (b Backup) Collect(ctx context.Context, sizes map[Object]int64, keepFromMs int64, delay time.Duration) error {
	points, err := b.Points(ctx)
	keep := retained(points, keepFromMs, delay)
	if err != nil || keep == 0 || points[keep-1].TimeMs >= keepFromMs {
		return err
	}
	needed, settledMs, err := b.needed(ctx, points[:keep])
	if err != nil {
		return err
	}
	var expired, garbage []string
	for _, p := range slices.Backward(points[keep:]) {
		expired = append(expired, b.Key(p.ID))
	}
	for _, o := range slices.Sorted(maps.Keys(sizes)) {
		if o.TimeMs() < settledMs && !needed[o] {
			garbage = append(garbage, b.DataKey(o))
		}
	}
	if err := remote.DeleteAll(ctx, b.Store, expired); err != nil {
		return err
	}
	return remote.DeleteAll(ctx, b.Store, garbage)
}

// needed returns the objects from before settledMs that points or their successors can have. It
// reads only the points whose predecessor is not among them.
func (b Backup) needed(ctx context.Context, points []Listed) (needed map[Object]bool, settledMs int64, _ error) {
	oldestMs, later := points[len(points)-1].TimeMs, make(map[int64]bool)
	for _, l := range points {
		later[l.TimeMs] = l.TimeMs > oldestMs // an expired point can have the oldest time too
	}
	needed, settledMs = make(map[Object]bool), oldestMs
	for _, l := range points {
		if later[l.PreviousMs] {
			continue
		}
		p, err := b.Read(ctx, l.ID)
		if err == nil {
			err = b.walk(ctx, p, func(_ Object, r Range, err error) error {
				needed[r.Object] = true
				return err
			})
		}
		if err != nil {
			return nil, 0, err
		}
		settledMs = min(settledMs, p.SettledMs)
	}
	return needed, settledMs, nil
}
