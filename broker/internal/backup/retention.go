package backup

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// endHolds removes the holds that an operator has released, and those of topics that are known to be
// deleted. It also marks the losses that an operator has accepted.
func endHolds(ctx context.Context, b point.Backup, p *point.Point) error {
	if len(p.Holds) == 0 && !slices.ContainsFunc(p.Losses, func(l point.Loss) bool { return !l.Released }) {
		return nil
	}
	deleted, err := b.DeletedTopics(ctx)
	if err != nil {
		return err
	}
	released, err := b.Released(ctx)
	if err != nil {
		return err
	}
	isReleased := func(pointMs int64) bool {
		return slices.ContainsFunc(released, func(o objectstore.Object) bool { return o.Key == b.ReleasedKey(pointMs) })
	}
	for i, l := range p.Losses {
		p.Losses[i].Released = l.Released || isReleased(l.ToMs)
	}
	p.Holds = slices.DeleteFunc(p.Holds, func(h point.Hold) bool {
		id, _ := protocol.ParseUUID(h.TopicID) // an invalid ID is not marked
		_, marked := deleted[id]
		return (h.Vanished && marked) || isReleased(h.PointMs)
	})
	return nil
}

// origins are the points of this cluster's own backup that the restored topics of an image use.
type origins struct {
	image *metadata.Image
	uses  []use
}

// use is a point that is needed for as long as points from before untilMs are kept.
type use struct{ pointMs, untilMs int64 }

func originsOf(img *metadata.Image) origins {
	all := origins{image: img}
	store, _ := img.RemoteStore()
	for t, o := range img.RestoredTopics() {
		switch id, _, err := point.ParseOrigin(o.Point); {
		case err != nil || o.Store != store:
		case o.State != metadata.RestoreDone:
			all.uses = append(all.uses, use{id.TimeMs, math.MaxInt64})
		case img.IsTiered(t.Name): // earlier points list its borrowed segments
			all.uses = append(all.uses, use{id.TimeMs, o.SinceMs})
		}
	}
	return all
}

// KeepFrom implements tier.Backup. A manifest stays until the points that may list it are deleted,
// so the result does not advance while the backup or its collection fails.
func (s *Service) KeepFrom(t time.Time) time.Time {
	fromMs := t.UnixMilli()
	s.mu.Lock()
	if s.enabledLocked() {
		fromMs = min(fromMs, s.newest.KeepFromMs, s.newest.OldestMs)
	}
	s.mu.Unlock()
	if fromMs = s.withOrigins(fromMs); fromMs == t.UnixMilli() {
		return t
	}
	// The store's clock dates a manifest, and points list its predecessor until the leader has confirmed it.
	return time.UnixMilli(fromMs).Add(-time.Second - min(s.cfg.DeleteDelay, maxManifestLag))
}

// maxManifestLag is how long after its replacement a manifest is expected in new points.
const maxManifestLag = time.Hour

// withOrigins lowers the time from which points are kept, so that it covers those that restored topics need.
func (s *Service) withOrigins(fromMs int64) int64 {
	if s.cfg.Broker.Image().Offset() < 0 {
		return 0
	}
	return slices.Min(append(s.originPoints(fromMs), fromMs))
}

// originPoints returns the times of the points that restored topics need, while those from a time on are kept.
func (s *Service) originPoints(fromMs int64) (timesMs []int64) {
	img := s.cfg.Broker.Image()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.origins.image != img {
		s.origins = originsOf(img)
	}
	for _, u := range s.origins.uses {
		if fromMs <= u.untilMs {
			timesMs = append(timesMs, u.pointMs)
		}
	}
	return timesMs
}

// maxCollectionPause is the time between two collections, unless the delay is short.
const maxCollectionPause = time.Hour

// runCollections follows the points that this broker takes.
func (s *Service) runCollections(ctx context.Context) {
	for wait.Receive(ctx, s.collectionDue) {
		pause, err := min(maxCollectionPause, s.cfg.DeleteDelay/2), s.collect(ctx)
		s.noteResult(ctx, &s.status.Collection, err, "cannot check the backup or delete its expired objects; retrying")
		if err != nil {
			pause = min(pause, time.Minute)
		}
		wait.ReceiveWithin(ctx, s.damageFound, pause)
	}
}

// collect deletes nothing while the newest point lacks objects, because an older one may be the last that is whole.
func (s *Service) collect(ctx context.Context) error {
	b, p, err := s.open()
	if err != nil || p.ID.TimeMs == 0 {
		return err
	}
	if err := s.rememberPoint(b.ID, p.ID); err != nil {
		s.log.Warn().Err(err).Msg("cannot save the time of the newest recovery point")
	}
	sizes, err := b.Objects(ctx)
	if err != nil {
		return err
	}
	if err := s.checkObjects(ctx, b, p, sizes); err != nil {
		return err
	}
	points, err := b.Points(ctx)
	if err != nil {
		return err
	}
	// Another coordinator may have collected by a later point, which expects fewer.
	if !slices.ContainsFunc(points, func(l point.Listed) bool { return l.TimeMs > p.ID.TimeMs && l.Broker != s.cfg.Node }) {
		s.noteLosses(b, p.Gaps(points))
	}

	keepFromMs := min(p.KeepFromMs, time.Now().Add(-s.cfg.DeleteDelay).UnixMilli())
	r := point.Retention{KeepFromMs: s.withOrigins(keepFromMs), Delay: s.cfg.DeleteDelay, Thinning: p.Thinning, PinnedMs: s.originPoints(keepFromMs)}
	for _, h := range p.Holds {
		r.PinnedMs = append(r.PinnedMs, h.PointMs)
	}
	left, err := b.Collect(ctx, points, sizes, r)
	if err != nil || len(left) == 0 {
		return err
	}
	s.oldestMs.Store(left[len(left)-1].TimeMs)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.store == b.ID {
		s.thinning = s.cfg.Schedule.Thin(left, p.Thinning, r.PinnedMs)
		s.expireFaultsLocked(left)
	}
	return nil
}

// checkObjects fails if a point has objects that are missing, too short, archived or damaged. The
// next round then uploads their records again.
func (s *Service) checkObjects(ctx context.Context, b point.Backup, p *point.Point, sizes map[point.Object]int64) error {
	if err := s.checkSuspects(ctx, b, p); err != nil {
		return err
	}
	s.mu.Lock()
	damaged := maps.Clone(s.damaged)
	s.mu.Unlock()
	if len(damaged) > 0 {
		sizes = maps.Clone(sizes)
		maps.DeleteFunc(sizes, func(o point.Object, _ int64) bool { return damaged[o] })
	}
	lost, err := b.Lost(ctx, p, sizes)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, o := range lost {
		if _, known := slices.BinarySearch(s.lost, o); !known {
			s.status.LostObjects++
		}
		s.status.LostAt = time.Now()
	}
	s.lost = lost
	if len(lost) > 0 {
		return fmt.Errorf("objects of the newest recovery point are missing, archived or damaged (%d, such as %s); the leaders upload their records again", len(lost), b.DataKey(lost[0]))
	}
	maps.DeleteFunc(s.damaged, func(o point.Object, _ bool) bool { return damaged[o] })
	return nil
}
