package backup

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/remote/point"
)

// auditRetry is the pause after a pass that the bucket has interrupted.
const auditRetry = time.Minute

// runAudits reads the objects of the newest point back while this broker takes the points, within the
// budget that it shares with tiered storage. The next collection treats a damaged object as lost.
func (s *Service) runAudits(ctx context.Context) {
	var remaining map[point.Object][]point.Range // of the current pass
	for wait.Receive(ctx, s.auditDue) && s.cfg.Tier.AuditInterval() > 0 {
		b, p, err := s.open()
		if err == nil && len(remaining) == 0 {
			remaining, err = b.Ranges(ctx, p)
		}
		if err == nil {
			err = s.audit(ctx, b, remaining)
		}
		pause := s.cfg.Tier.AuditInterval()
		if err != nil { // the points and the collection report a failing bucket
			pause = min(pause, auditRetry)
		}
		wait.Sleep(ctx, pause)
	}
}

// audit checks objects and removes them from the map, until another broker takes the points. Each
// incarnation of a broker begins elsewhere, so that frequent restarts starve no object.
func (s *Service) audit(ctx context.Context, b point.Backup, remaining map[point.Object][]point.Range) error {
	objects := slices.Sorted(maps.Keys(remaining))
	first := int(uint64(s.cfg.Broker.Epoch()) * 0x9e3779b97f4a7c15 >> 32 % uint64(max(len(objects), 1)))
	for _, o := range slices.Concat(objects[first:], objects[:first]) {
		if s.cfg.Tier.Sweeper() != s.cfg.Node {
			return errNotCoordinator
		}
		if err := s.cfg.Tier.AdmitAudit(ctx, point.Span(remaining[o])); err != nil {
			return err
		}
		damaged, err := s.checkObject(ctx, b, remaining[o])
		delete(remaining, o) // one that keeps failing must not stop the pass
		if err != nil {
			return err
		}
		if damaged {
			wait.Signal(s.damageFound)
		}
	}
	return nil
}

// checkObject reads ranges of one object, and notes it as damaged unless all are intact. An object that
// has expired meanwhile does no harm, because only those of the newest point count.
func (s *Service) checkObject(ctx context.Context, b point.Backup, ranges []point.Range) (damaged bool, _ error) {
	lost, err := b.Check(ctx, ranges)
	if err != nil || cmp.Or(lost...) == nil {
		return false, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.damaged[ranges[0].Object] = true
	return true, nil
}

// checkSuspects reads the objects that klamm remote verify --repair has named. The budget does not
// apply, because an operator has asked. A mark stays until the newest point no longer has the damage.
func (s *Service) checkSuspects(ctx context.Context, b point.Backup, p *point.Point) error {
	suspects, err := b.Suspects(ctx)
	if err != nil || len(suspects) == 0 {
		return err
	}
	ranges, err := b.Ranges(ctx, p)
	for i := 0; i < len(suspects) && err == nil; i++ {
		o, damaged := suspects[i], false
		if ranges[o] != nil {
			damaged, err = s.checkObject(ctx, b, ranges[o])
		}
		if err == nil && !damaged {
			err = b.Store.Delete(ctx, b.SuspectKey(o))
		}
	}
	return err
}
