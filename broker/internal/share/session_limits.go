package share

import (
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
	byFamily  map[statelimit.Family]int // has no zeros
	reachedAt time.Time
	// dominant is the family beside which others last exceeded the limit, and dominantUsed is the most that it used then.
	dominant     statelimit.Family
	dominantUsed int
}

func newSessionLimits(cfg Config) (sessions, partitions *sessionLimit) {
	sessions = &sessionLimit{
		most:     cfg.MaxSessions,
		byFamily: make(map[statelimit.Family]int),
		ofGroup:  func(g *group) int { return len(g.sessions) },
		refusal: protocol.Errorf(protocol.ErrShareSessionLimitReached,
			"The broker has %d share sessions; raise group.share.max.share.sessions.", cfg.MaxSessions),
	}
	partitions = &sessionLimit{
		most:     cfg.SessionPartitions,
		byFamily: make(map[statelimit.Family]int),
		ofGroup:  (*group).sessionPartitionsLocked,
		refusal: protocol.Errorf(protocol.ErrShareSessionLimitReached,
			"The share sessions of the broker are limited to %d partitions; give it more memory.", cfg.SessionPartitions),
	}
	return sessions, partitions
}

func (g *group) sessionPartitionsLocked() (count int) {
	for _, session := range g.sessions {
		count += len(session.entries)
	}
	return count
}

// addLocked records that a group uses more of the limit, or less if more is negative.
func (l *sessionLimit) addLocked(g *group, more int) {
	l.used += more
	if l.byFamily[g.family] += more; l.byFamily[g.family] == 0 {
		delete(l.byFamily, g.family)
	}
}

// admitLocked returns the limit's refusal unless a group may use more of it. If one family of groups uses over half of
// the limit, the others may exceed it by an eighth, so that their applications can restart. That family can
// then still get back what it had.
func (l *sessionLimit) admitLocked(g *group, more int) error {
	if more <= 0 || l.used+more <= l.most {
		return nil
	}
	l.reachedAt = time.Now()
	if l.used+more-l.most > l.most/8 {
		return l.refusal
	}
	if g.family == l.dominant && l.byFamily[g.family]+more <= l.dominantUsed {
		return nil
	}
	for family, used := range l.byFamily {
		if family != g.family && used > l.most/2 {
			if family != l.dominant || used > l.dominantUsed {
				l.dominant, l.dominantUsed = family, used
			}
			return nil
		}
	}
	return l.refusal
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
