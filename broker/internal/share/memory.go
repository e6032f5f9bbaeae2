package share

import (
	"context"
	"time"

	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/protocol"
)

const (
	// partitionBytes estimates a loaded share partition with its place in a waiting fetch, without
	// the contents of its window.
	partitionBytes = 1536
	// workerBytes estimates the goroutine of a share partition, with its timer and its request.
	workerBytes = 10 << 10
	// unusedAfter is the time without a fetch after which a share partition gives way to others.
	unusedAfter = time.Minute
)

var (
	// errNoRoomToLoad has a code after which consumers fetch again.
	errNoRoomToLoad        = protocol.Errorf(protocol.ErrReplicaNotAvailable, "The broker has reached its memory limit for share partitions.")
	errNoRoomToAcknowledge = protocol.Errorf(protocol.ErrCoordinatorNotAvailable,
		"The broker has reached its memory limit for share partitions; acknowledge longer runs of records with one type.")
)

// growth is a reason to use more memory.
type growth int

const (
	toLoad      growth = iota // a share partition
	toDeliver                 // new records, or to record their acknowledgements
	toRedeliver               // records of the window, which is how it shrinks
)

// admits reports whether the group may use more memory. Loading stops first, so that what is loaded
// can deliver. Groups that use little stop last, so that a large one does not keep them out.
func (g *group) admits(s *Service, why growth, bytes int64) bool {
	limit := s.memory.Limit()
	sixteenths := [...]int64{toLoad: 8, toDeliver: 12, toRedeliver: 14}[why]
	if g.bytes.Load()+bytes <= limit/256 {
		sixteenths = [...]int64{toLoad: 15, toDeliver: 16, toRedeliver: 16}[why]
	}
	if bytes <= 0 || s.memory.Used()+bytes <= limit/16*sixteenths {
		return true
	}
	s.memory.Refuse()
	return false
}

// admitsWorkLocked reports whether there is room for the goroutine that a load or a delivery needs.
// A share partition that has one asks too, so that busy ones take turns at the limit.
func (p *partition) admitsWorkLocked(again bool) bool {
	if again {
		return p.group.admits(p.s, toRedeliver, workerBytes)
	}
	return p.group.admits(p.s, toDeliver, workerBytes)
}

// chargeLocked brings the memory that is counted for the share partition up to date.
func (p *partition) chargeLocked() {
	var bytes int64
	if p.running || p.closed == nil {
		bytes = partitionBytes
		if p.running {
			bytes += workerBytes
		}
		if p.window != nil {
			bytes += p.window.Bytes()
		}
	}
	if bytes != p.charged {
		p.group.bytes.Add(bytes - p.charged)
		p.s.memory.Add(bytes - p.charged)
		p.charged = bytes
	}
}

// unloadUnused unloads the share partitions that have no work and that no session fetches from.
// Their state is with the coordinator.
func (s *Service) unloadUnused(context.Context) {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, g := range s.groups {
		for _, p := range g.partitions {
			p.mu.Lock()
			if !p.running && len(p.waiters) == 0 && now.Sub(p.fetched) >= unusedAfter {
				p.closeLocked(errUnloaded)
			}
			closed := p.closed != nil
			p.mu.Unlock()
			if closed {
				s.unloadLocked(p, errUnloaded)
			}
		}
	}
}

// Memory returns how much of their limits the share coordinator and the share partitions use.
func (s *Service) Memory() (state, partitions problem.Usage) {
	if partitions = s.memory.Usage(); partitions.Reached {
		s.mu.Lock()
		partitions.Largest = s.largestLocked(func(g *group) int64 { return g.bytes.Load() })
		s.mu.Unlock()
	}
	return s.shards.Memory(), partitions
}
