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

// KeepFrom implements tier.Backup. While the backup fails, the result does not advance.
func (s *Service) KeepFrom(t time.Time) time.Time {
	img := s.cfg.Broker.Image()
	if img.Offset() < 0 {
		return time.Time{}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	fromMs := t.UnixMilli()
	if s.enabledLocked() {
		fromMs = min(fromMs, s.newest.KeepFromMs)
	}
	if s.origins.image != img {
		s.origins = originsOf(img)
	}
	earliest := fromMs
	for _, u := range s.origins.uses {
		if fromMs <= u.untilMs {
			earliest = min(earliest, u.pointMs)
		}
	}
	if earliest == t.UnixMilli() {
		return t
	}
	return time.UnixMilli(earliest).Add(-time.Second) // some stores round their times down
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
	s.lost, s.status.LostObjects = lost, s.status.LostObjects+int64(len(lost))
	s.mu.Unlock()
	if len(lost) > 0 {
		return fmt.Errorf("objects of the newest recovery point are missing or too short (%d, such as %s); the leaders upload their records again", len(lost), b.DataKey(lost[0]))
	}
	return b.Collect(ctx, sizes, min(p.KeepFromMs, s.KeepFrom(time.Now().Add(-s.cfg.DeleteDelay)).UnixMilli()), s.cfg.DeleteDelay)
}
