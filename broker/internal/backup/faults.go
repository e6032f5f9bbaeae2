package backup

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sort"
	"time"

	"github.com/klamm/klamm/internal/remote/point"
)

// fault is an object that the audit has found missing, damaged or archived. It counts until the object
// can be read again, or none of the points that need it remains.
type fault struct {
	err error
	// topic is one that needs the object, or is empty for a point and its metadata.
	topic string
	// tiered is set for a segment or a manifest. In a data object, from and to (exclusive) span the bad ranges.
	tiered   bool
	from, to int64
	// recheck reads what has failed again, under the budget.
	recheck func(context.Context) error

	// The points from oldestMs to newestMs need the object. expired is set if none of them remains,
	// but the pass may yet reach a later one.
	oldestMs, newestMs int64
	expired            bool
}

// Damage describes the objects that retained points need and cannot read.
type Damage struct {
	// Objects is 0 if the audit has found none.
	Objects int
	// OldestMs and NewestMs span the points that are known to need them.
	OldestMs, NewestMs int64
	// Err is the fault of one of the objects. Topic needs that object, and is empty if all topics do.
	Err   error
	Topic string
}

func (s *Service) damageLocked() (d Damage) {
	var example string
	for key, f := range s.faults {
		if f.expired {
			continue
		}
		d.Objects++
		if example == "" || key < example {
			example, d.Err, d.Topic = key, f.err, f.topic
		}
		d.OldestMs, d.NewestMs = min(cmp.Or(d.OldestMs, f.oldestMs), f.oldestMs), max(d.NewestMs, f.newestMs)
	}
	return d
}

func (s *Service) noteFault(b point.Backup, id point.ID, key string, f fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.store != b.ID {
		return
	}
	f.oldestMs, f.newestMs = id.TimeMs, id.TimeMs
	if known := s.faults[key]; known != nil {
		f.newestMs = max(f.newestMs, known.newestMs)
	} else {
		s.log.Warn().Err(f.err).Str("path", key).Msg("an object that recovery points need is missing, damaged or archived")
	}
	s.faults[key] = &f
}

func (s *Service) hasFault(key string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.faults[key] != nil
}

// noteNeed adds a point to the fault of an object, if there is one and the point needs the bad part.
func (s *Service) noteNeed(id point.ID, key string, needs func(*fault) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if f := s.faults[key]; f != nil && needs(f) {
		f.oldestMs, f.newestMs, f.expired = min(f.oldestMs, id.TimeMs), max(f.newestMs, id.TimeMs), false
	}
}

// expireFaultsLocked takes the points that a collection has left, the newest first.
func (s *Service) expireFaultsLocked(left []point.Listed) {
	for _, f := range s.faults {
		if f.newestMs > left[0].TimeMs {
			continue // the listing is older than the fault
		}
		after := sort.Search(len(left), func(i int) bool { return left[i].TimeMs < f.oldestMs })
		if f.expired = after == 0 || left[after-1].TimeMs > f.newestMs; !f.expired {
			f.oldestMs = left[after-1].TimeMs
		}
	}
}

// rereading returns a fault's recheck that makes one request.
func (s *Service) rereading(bytes int64, read func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		return s.auditRequest(ctx, bytes, func() error { return read(ctx) })
	}
}

func (s *Service) recheckInterval() time.Duration {
	return min(s.cfg.Tier.AuditInterval(), maxCollectionPause)
}

// maybeRecheck ends the faults of the objects that an operator has restored.
func (s *Service) maybeRecheck(ctx context.Context) {
	if time.Since(s.rechecked) < s.recheckInterval() {
		return
	}
	s.mu.Lock()
	faults := maps.Clone(s.faults)
	maps.DeleteFunc(faults, func(_ string, f *fault) bool { return f.expired })
	s.mu.Unlock()
	for _, key := range slices.Sorted(maps.Keys(faults)) {
		if faults[key].recheck(ctx) == nil {
			s.mu.Lock()
			delete(s.faults, key)
			s.mu.Unlock()
		}
	}
	s.rechecked = time.Now()
}

// dropExpiredFaults is for the end of a pass, which has then seen all points that need an object.
func (s *Service) dropExpiredFaults() {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.faults, func(_ string, f *fault) bool { return f.expired })
}
