package backup

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// endHolds removes the holds that an operator has released, and those of topics that are known to be deleted.
func endHolds(ctx context.Context, b point.Backup, p *point.Point) error {
	if len(p.Holds) == 0 {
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
	p.Holds = slices.DeleteFunc(p.Holds, func(h point.Hold) bool {
		id, _ := protocol.ParseUUID(h.TopicID) // an invalid ID is not marked
		_, marked := deleted[id]
		return h.Vanished && marked || slices.ContainsFunc(released, func(o objectstore.Object) bool { return o.Key == b.ReleasedKey(h.PointMs) })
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
		switch id, err := point.ParseID(o.Point); {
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
	img := s.cfg.Broker.Image()
	if img.Offset() < 0 {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.origins.image != img {
		s.origins = originsOf(img)
	}
	earliest := fromMs
	for _, u := range s.origins.uses {
		if fromMs <= u.untilMs {
			earliest = min(earliest, u.pointMs)
		}
	}
	return earliest
}

// runCollections follows the points that this broker takes, at most hourly.
func (s *Service) runCollections(ctx context.Context) {
	for wait.Receive(ctx, s.collectionDue) {
		pause, err := min(time.Hour, s.cfg.DeleteDelay/2), s.collect(ctx)
		if s.noteResult(ctx, &s.status.Collection, err, "cannot check the backup or delete its expired objects; retrying"); err != nil {
			pause = min(pause, time.Minute)
		}
		wait.Sleep(ctx, pause)
	}
}

// collect deletes nothing while the newest point lacks objects, because an older one may be the last that is whole.
func (s *Service) collect(ctx context.Context) error {
	b, p, err := s.open()
	if err != nil || p.ID.TimeMs == 0 {
		return err
	}
	sizes, err := b.Objects(ctx)
	if err != nil {
		return err
	}
	lost, err := b.Lost(ctx, p, sizes)
	if err != nil {
		return err
	}
	s.mu.Lock()
	for _, o := range lost {
		if _, known := slices.BinarySearch(s.lost, o); !known {
			s.status.LostObjects++
		}
		s.status.LostAt = time.Now()
	}
	s.lost = lost
	s.mu.Unlock()
	if len(lost) > 0 {
		return fmt.Errorf("objects of the newest recovery point are missing or too short (%d, such as %s); the leaders upload their records again", len(lost), b.DataKey(lost[0]))
	}
	if err := b.Collect(ctx, sizes, s.withOrigins(min(p.KeepFromMs, time.Now().Add(-s.cfg.DeleteDelay).UnixMilli())), s.cfg.DeleteDelay); err != nil {
		return err
	}
	left, err := b.Points(ctx)
	if err == nil && len(left) > 0 {
		s.oldestMs.Store(left[len(left)-1].TimeMs)
	}
	return err
}
