package backup

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/internal/remote/point"
)

const (
	// auditRetry is the pause after the bucket has interrupted a pass.
	auditRetry = time.Minute
	// auditAttempts is how often a pass fails at a point without progress before it leaves that point out.
	auditAttempts = 5
	// listingPage is how many keys a store lists with one request, which counts as listingBytes.
	listingPage, listingBytes = 1000, 1 << 20
)

// errPointGone means that the point being checked has been deleted, so nothing need be wrong with its objects.
var errPointGone = errors.New("the recovery point is gone")

// runAudits reads back what the points need while this broker takes them, within the budget that it
// shares with tiered storage. It notes the faults (faults.go).
func (s *Service) runAudits(ctx context.Context) {
	var current *pass
	for first := true; wait.Receive(ctx, s.auditDue) && s.cfg.Tier.AuditInterval() > 0; {
		b, _, err := s.open()
		if err == nil && (current == nil || current.b.ID != b.ID) {
			current, err = s.newPass(ctx, b, first)
		}
		if err == nil {
			err = current.run(ctx)
		}
		pause := s.cfg.Tier.AuditInterval()
		if err != nil { // the points and the collection report a failing bucket
			wait.Sleep(ctx, min(pause, auditRetry))
			continue
		}
		current, first = nil, false
		s.dropExpiredFaults()
		for next := time.Now().Add(pause); time.Now().Before(next) && wait.Sleep(ctx, min(time.Until(next), s.recheckInterval())); {
			s.maybeRecheck(ctx)
		}
	}
}

// pass walks the points from the oldest to the newest. Successors only drop ranges of an object, so the
// first point that has one has all that is needed of it, and one request checks it. A pass keeps the
// name of each object, and the ranges of one point.
type pass struct {
	s *Service
	b point.Backup
	// If pivot is set, the pass checks the data objects from that one on, and then begins again for the rest.
	pivot point.Object
	// The pass has checked the points up to doneMs, and ends with that of endMs.
	doneMs, endMs int64
	failures      int

	seen   map[point.Object]bool
	pages  map[point.Object][]point.Extent // of the last point
	tiered map[key]*tieredPartition
}

// newPass returns a pass. The first of each incarnation of a broker begins elsewhere, so that frequent
// restarts starve no object.
func (s *Service) newPass(ctx context.Context, b point.Backup, first bool) (*pass, error) {
	a := &pass{s: s, b: b, endMs: s.newestPoint().ID.TimeMs, seen: make(map[point.Object]bool), tiered: make(map[key]*tieredPartition)}
	if !first {
		return a, nil
	}
	var sizes map[point.Object]int64
	err := s.auditRequest(ctx, 0, func() (err error) {
		sizes, err = b.Objects(ctx)
		return err
	})
	if err != nil {
		return nil, err
	}
	objects := slices.Sorted(maps.Keys(sizes))
	if i := uint64(s.cfg.Broker.Epoch()) * 0x9e3779b97f4a7c15 >> 32 % uint64(max(len(objects), 1)); i > 0 {
		a.pivot, a.doneMs = objects[i], objects[i].TimeMs()-1
	}
	return a, s.cfg.Tier.AdmitAudit(ctx, int64(len(objects)/listingPage)*listingBytes)
}

func (s *Service) newestPoint() *point.Point {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.newest
}

// auditRequest makes a request under the budget, unless another broker takes the points.
func (s *Service) auditRequest(ctx context.Context, bytes int64, request func() error) error {
	if s.cfg.Tier.Sweeper() != s.cfg.Node {
		return errNotCoordinator
	}
	if err := s.cfg.Tier.AdmitAudit(ctx, bytes); err != nil {
		return err
	}
	return request()
}

// run completes the pass. After an error, another call continues it.
func (a *pass) run(ctx context.Context) error {
	for a.doneMs < a.endMs || a.pivot != "" {
		if a.doneMs >= a.endMs {
			a.pivot, a.doneMs = "", 0
		}
		if err := a.checkListed(ctx); err != nil && !errors.Is(err, errPointGone) {
			return err
		}
	}
	return nil
}

// checkListed lists the points, and checks the next ones. It stops at one that is gone, because
// expiry has then overtaken the pass.
func (a *pass) checkListed(ctx context.Context) error {
	var points []point.Listed
	endMs := a.endMs
	err := a.s.auditRequest(ctx, 0, func() (err error) {
		points, err = a.b.Points(ctx)
		return err
	})
	if err = cmp.Or(err, a.s.cfg.Tier.AdmitAudit(ctx, int64(len(points)/listingPage)*listingBytes)); err != nil {
		return err
	}
	for _, l := range slices.Backward(points) {
		if l.TimeMs <= a.doneMs || a.doneMs >= a.endMs {
			continue
		}
		err := a.checkPoint(ctx, l)
		if a.failures++; err == nil || errors.Is(err, errPointGone) || a.failures >= auditAttempts {
			a.doneMs, a.failures = l.TimeMs, 0
		}
		if err != nil {
			return err
		}
	}
	a.doneMs = max(a.doneMs, endMs)
	return nil
}

// need is a range that a point lists. The metadata has no topic.
type need struct {
	point.Range
	topic string
}

func (a *pass) checkPoint(ctx context.Context, l point.Listed) error {
	var p *point.Point
	s, b := a.s, a.b
	err := s.auditRequest(ctx, l.Bytes, func() (err error) {
		p, err = b.Read(ctx, l.ID)
		return err
	})
	if err != nil {
		return a.note(ctx, l.ID, b.Key(l.ID), fault{err: err, recheck: s.rereading(l.Bytes, func(ctx context.Context) error {
			_, err := b.Read(ctx, l.ID)
			return err
		})})
	}
	needs, err := a.needs(ctx, p)
	if err != nil {
		return err
	}
	for _, o := range slices.Sorted(maps.Keys(needs)) {
		if !a.seen[o] && o >= a.pivot {
			if err := a.checkData(ctx, p.ID, needs[o]); err != nil {
				return err
			}
			s.maybeRecheck(ctx)
		}
		s.noteNeed(p.ID, b.DataKey(o), func(f *fault) bool {
			return slices.ContainsFunc(needs[o], func(n need) bool { return n.Position < f.to && f.from < n.Position+n.Bytes })
		})
	}
	if a.pivot != "" {
		return nil
	}
	return a.checkTiered(ctx, p)
}

// needs returns the ranges of a point by their objects. It checks the pages as it reads them.
func (a *pass) needs(ctx context.Context, p *point.Point) (map[point.Object][]need, error) {
	all := map[point.Object][]need{p.Metadata.Object: {{Range: p.Metadata.Range}}}
	pages := make(map[point.Object][]point.Extent)
	for _, t := range p.Topics {
		for _, partition := range t.Partitions {
			for _, listed := range partition.Extents {
				all[listed.Object] = append(all[listed.Object], need{listed.Range, t.Name})
				if !listed.IsPage() {
					continue
				}
				extents, err := a.expand(ctx, p.ID, listed, t.Name)
				if err != nil {
					return nil, err
				}
				pages[listed.Object] = extents
				for _, e := range point.Above(extents, partition.From) {
					all[e.Object] = append(all[e.Object], need{e.Range, t.Name})
				}
			}
		}
	}
	a.pages = pages
	return all, nil
}

// expand returns no extents for a faulty page.
func (a *pass) expand(ctx context.Context, id point.ID, page point.Extent, topic string) (extents []point.Extent, _ error) {
	if extents, known := a.pages[page.Object]; known {
		return extents, nil
	}
	err := a.s.auditRequest(ctx, page.Bytes, func() (err error) {
		extents, err = a.b.Expand(ctx, page, 0)
		return err
	})
	if err != nil {
		err = a.noteData(ctx, id, need{page.Range, topic}, page.Position+page.Bytes, err)
	}
	a.seen[page.Object] = true
	return extents, err
}

// checkData reads the ranges of one data object.
func (a *pass) checkData(ctx context.Context, id point.ID, needs []need) error {
	slices.SortFunc(needs, func(a, b need) int { return point.ByPosition(a.Range, b.Range) })
	ranges := make([]point.Range, len(needs))
	for i, n := range needs {
		ranges[i] = n.Range
	}
	err := a.s.auditRequest(ctx, point.Span(ranges), func() error {
		a.seen[ranges[0].Object], a.failures = true, 0 // one that keeps failing must not stop the pass
		lost, err := a.b.Check(ctx, ranges)
		if remote.IsFault(err) {
			lost = slices.Repeat([]error{err}, len(ranges))
		} else if err != nil || cmp.Or(lost...) == nil {
			return err
		}
		first, last := slices.Index(lost, cmp.Or(lost...)), len(lost)-1
		for lost[last] == nil {
			last--
		}
		return a.noteData(ctx, id, needs[first], ranges[last].Position+ranges[last].Bytes, lost[first])
	})
	if errors.Is(err, errPointGone) {
		delete(a.seen, ranges[0].Object) // the next point may need it too
	}
	return err
}

// noteData notes the fault of a data object, from a range up to a position. If the newest point has the
// object, the next collection treats it as lost.
func (a *pass) noteData(ctx context.Context, id point.ID, first need, to int64, cause error) error {
	s, b := a.s, a.b
	f := fault{err: cause, topic: first.topic, from: first.Position, to: to}
	f.recheck = s.rereading(first.Bytes, func(ctx context.Context) error {
		lost, err := b.Check(ctx, []point.Range{first.Range})
		return cmp.Or(err, cmp.Or(lost...))
	})
	if err := a.note(ctx, id, b.DataKey(first.Object), f); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.damaged[first.Object] = true
	wait.Signal(s.damageFound)
	return nil
}

// note records a fault of an object that a point needs, or returns its error if that is no fault.
// Collection deletes a point before its objects, so it has not caused the fault if the point is still there.
func (a *pass) note(ctx context.Context, id point.ID, key string, f fault) error {
	if !remote.IsFault(f.err) {
		return f.err
	}
	var found []objectstore.Object
	err := a.s.auditRequest(ctx, 0, func() (err error) {
		found, err = a.b.Store.List(ctx, objectstore.Query{Prefix: a.b.Key(id)})
		return cmp.Or(err, a.s.cfg.Tier.CheckStore(ctx))
	})
	if err != nil {
		return err
	}
	newest := a.s.newestPoint()
	if len(found) == 0 || (f.tiered && id.TimeMs < newest.KeepFromMs) {
		return errPointGone
	}
	a.endMs = max(a.endMs, newest.ID.TimeMs) // the points since the start of the pass may need the object too
	a.s.noteFault(a.b, id, key, f)
	return nil
}

// checkObject reads ranges of one object of the newest point, and notes it as damaged unless all are intact.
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

// checkSuspects reads the objects that klamm backup verify --repair has named. The budget does not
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
