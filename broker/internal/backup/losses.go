package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/klamm/klamm/internal/logfile/sidefile"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/protocol"
)

// A point that was there, and has neither expired nor been thinned out, is a loss. The next points
// record it, so health reports it after a restart too.

// checkStepBack records a loss if the bucket's newest point is older than one that this broker has seen.
func (s *Service) checkStepBack(ctx context.Context, b point.Backup, known, newest *point.Point) error {
	seenMs := known.ID.TimeMs
	if seenMs == 0 {
		seenMs = s.rememberedPoint(b.ID)
	}
	if newest.ID.TimeMs >= seenMs {
		return nil
	}
	// An unmounted volume has no points either, and must not get new ones.
	if err := s.cfg.Tier.CheckStore(ctx); err != nil {
		return err
	}
	loss := point.Loss{FromMs: newest.ID.TimeMs + 1, ToMs: seenMs}
	if newest.ID.TimeMs == 0 {
		loss.FromMs = min(known.OldestMs, seenMs) // 0 if it is unknown
	}
	s.noteLosses(b, slices.Concat(known.Losses, []point.Loss{loss}))
	return nil
}

func (s *Service) noteLosses(b point.Backup, losses []point.Loss) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.store != b.ID || len(losses) == 0 {
		return
	}
	s.log.Error().Str("path", b.ID.String()+"/backup/points/").Msg("the bucket has lost recovery points; see klamm cluster health")
	for _, l := range losses {
		s.losses = point.WithLoss(s.losses, l)
	}
}

// recordLosses gives a new point the losses of its predecessor and those found since. A loss ends when
// its points would have expired.
func (s *Service) recordLosses(p, previous *point.Point) {
	expired := func(l point.Loss) bool {
		return l.ToMs < p.ExpiredMs && !slices.ContainsFunc(p.Holds, func(h point.Hold) bool { return l.Covers(h.PointMs) })
	}
	p.Losses = slices.DeleteFunc(slices.Clone(previous.Losses), expired)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.losses = slices.DeleteFunc(s.losses, func(found point.Loss) bool {
		return expired(found) || slices.ContainsFunc(p.Losses, func(l point.Loss) bool { return l.Covers(found.ToMs) })
	})
	for _, l := range s.losses {
		p.Losses = point.WithLoss(p.Losses, l)
	}
}

// rememberPoint saves the time of a point, so that this broker notices if the bucket loses the whole
// backup while the cluster is down.
func (s *Service) rememberPoint(store protocol.UUID, id point.ID) error {
	if s.cfg.FS == nil {
		return nil
	}
	return sidefile.NewestPoint.Replace(s.cfg.FS, s.cfg.Dir, fmt.Appendf(nil, "%s %d\n", store, id.TimeMs))
}

// rememberedPoint returns the time that rememberPoint has saved for a store, or 0.
func (s *Service) rememberedPoint(store protocol.UUID) (timeMs int64) {
	if s.cfg.FS == nil {
		return 0
	}
	var id string
	data, err := sidefile.NewestPoint.Read(s.cfg.FS, s.cfg.Dir)
	if err == nil {
		_, err = fmt.Sscan(string(data), &id, &timeMs)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.log.Warn().Err(err).Str("path", sidefile.NewestPoint.Path(s.cfg.Dir)).Msg("cannot read the time of the last recovery point")
	}
	if err != nil || id != store.String() {
		return 0
	}
	return timeMs
}
