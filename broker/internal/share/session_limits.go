package share

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/klamm/klamm/broker/internal/statelimit"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/protocol"
)

// sessionLimit is one of the two limits on all share sessions of a broker.
type sessionLimit struct {
	most int
	// ofGroup returns how much of the limit a group uses.
	ofGroup func(*group) int
	refusal error

	// Service.mu guards the rest.
	used      int
	reachedAt time.Time
}

func newSessionLimits(cfg Config) (sessions, partitions *sessionLimit) {
	sessions = &sessionLimit{
		most:    cfg.MaxSessions,
		ofGroup: func(g *group) int { return len(g.sessions) },
		refusal: protocol.Errorf(protocol.ErrShareSessionLimitReached,
			"The broker has %d share sessions; raise group.share.max.share.sessions.", cfg.MaxSessions),
	}
	partitions = &sessionLimit{
		most:    cfg.SessionPartitions,
		ofGroup: func(g *group) int { return g.sessionPartitions },
		refusal: protocol.Errorf(protocol.ErrShareSessionLimitReached,
			"The share sessions of the broker are limited to %d partitions; give it more memory.", cfg.SessionPartitions),
	}
	return sessions, partitions
}

// makeRoomLocked returns the limit's refusal unless a group may use more of it. At the limit, it closes sessions of a
// group that uses over twice as much. Kafka refuses whoever comes last, which is often an application that has restarted.
func (s *Service) makeRoomLocked(limit *sessionLimit, g *group, more int) error {
	for more > 0 && limit.used+more > limit.most {
		limit.reachedAt = time.Now()
		largest := g
		for _, other := range s.groups {
			if cmp.Or(limit.ofGroup(other)-limit.ofGroup(largest), cmp.Compare(largest.name, other.name)) > 0 {
				largest = other
			}
		}
		if limit.ofGroup(largest) <= 2*(limit.ofGroup(g)+more) {
			return limit.refusal
		}
		slices.MaxFunc(slices.Collect(maps.Values(largest.sessions)), func(a, b *Session) int {
			return cmp.Or(len(a.entries)-len(b.entries), cmp.Compare(a.member, b.member))
		}).closeLocked()
		s.counters.evictions.Add(1)
	}
	return nil
}

// SessionUsage returns how much the share sessions use of the limits on their number and on their partitions.
func (s *Service) SessionUsage() (sessions, partitions problem.Usage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.usageLocked(s.sessions), s.usageLocked(s.sessionPartitions)
}

func (s *Service) usageLocked(limit *sessionLimit) problem.Usage {
	usage := problem.Usage{Used: int64(limit.used), Limit: int64(limit.most), Reached: time.Since(limit.reachedAt) < problem.ReachedFor}
	if usage.Reached {
		usage.Largest = s.largestLocked(func(g *group) int64 { return int64(limit.ofGroup(g)) })
	}
	return usage
}

func (s *Service) largestLocked(size func(*group) int64) problem.User {
	return statelimit.Largest(statelimit.TakeCensus(func(yield func(string, int64) bool) {
		for name, g := range s.groups {
			if !yield(name, size(g)) {
				return
			}
		}
	}))
}
