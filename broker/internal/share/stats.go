package share

import (
	"sync/atomic"
	"time"

	"github.com/klamm/klamm/broker/internal/share/inflight"
)

// Stats are a broker's numbers about share groups. The counts are totals since its start.
type Stats struct {
	Sessions, SessionPartitions int
	// Evictions counts the sessions that were closed by the end of their connection.
	Evictions int64
	// InFlight is the number of offsets in the windows of all loaded share partitions.
	InFlight int64
	// Accepted, Released, Rejected and Renewed count acknowledged records. LockTimeouts counts
	// those whose lock expired.
	Accepted, Released, Rejected, Renewed, LockTimeouts int64
	// Loads counts the share partitions that were loaded, and Writes the writes that this
	// broker's share coordinator has committed.
	Loads, Writes       int64
	LoadTime, WriteTime time.Duration
	// DeadLetters counts the records that were written to dead-letter topics, and
	// DeadLetterFailures how often records were archived without that.
	DeadLetters, DeadLetterFailures int64
}

type counters struct {
	byType                                                   [inflight.Renew + 1]atomic.Int64
	evictions, lockTimeouts, deadLetters, deadLetterFailures atomic.Int64
	loads, writes                                            durations
}

type durations struct{ count, total atomic.Int64 }

func (d *durations) add(took time.Duration) {
	d.count.Add(1)
	d.total.Add(int64(took))
}

func (c *counters) acknowledged(acks []inflight.Ack) {
	var byType [inflight.Renew + 1]int64
	for _, a := range acks {
		each := (a.Last - a.First + 1) / int64(len(a.Types))
		for _, kind := range a.Types {
			byType[kind] += each
		}
	}
	for kind, n := range byType {
		if n > 0 {
			c.byType[kind].Add(n)
		}
	}
}

// Stats returns the current numbers.
func (s *Service) Stats() Stats {
	c := &s.counters
	stats := Stats{
		Evictions: c.evictions.Load(), LockTimeouts: c.lockTimeouts.Load(),
		Accepted: c.byType[inflight.Accept].Load(), Released: c.byType[inflight.Release].Load(),
		Rejected: c.byType[inflight.Reject].Load(), Renewed: c.byType[inflight.Renew].Load(),
		Loads: c.loads.count.Load(), LoadTime: time.Duration(c.loads.total.Load()),
		Writes: c.writes.count.Load(), WriteTime: time.Duration(c.writes.total.Load()),
		DeadLetters: c.deadLetters.Load(), DeadLetterFailures: c.deadLetterFailures.Load(),
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	stats.Sessions, stats.SessionPartitions = s.sessions.used, s.sessionPartitions.used
	for _, g := range s.groups {
		for _, p := range g.partitions {
			p.mu.Lock()
			if p.window != nil {
				stats.InFlight += p.window.InFlight()
			}
			p.mu.Unlock()
		}
	}
	return stats
}
