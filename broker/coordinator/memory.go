package coordinator

import (
	"context"
	"iter"
	"time"

	"github.com/klamm/klamm/broker/internal/statelimit"
	"github.com/klamm/klamm/internal/wire/problem"
)

// Sizer is a Machine that can list what it has charged to Config.Memory, so that health can name what fills it.
type Sizer interface {
	// Sizes returns the name and the bytes of each object. A name may repeat.
	Sizes() iter.Seq2[string, int64]
}

// censusInterval bounds how often the shards list all their objects while clients are refused.
const censusInterval = 5 * time.Second

// takeCensus is the event that makes a shard renew its census. The machine does not get it.
type takeCensus struct{ then func() }

// runReclaim has dead state removed whenever Config.Memory is crowded, until ctx ends.
func (c *Coordinator) runReclaim(ctx context.Context) {
	var counted time.Time
	c.cfg.Memory.Reclaim(ctx, func(ctx context.Context) {
		if c.cfg.MakeRoom != nil {
			c.cfg.MakeRoom(ctx, c)
		}
		if c.cfg.Memory.Usage().Reached && time.Since(counted) >= censusInterval {
			counted = time.Now()
			c.Tell(takeCensus{then: c.findLargest})
		}
	})
}

func (s *shard) takeCensus(event takeCensus) {
	if machine, ok := s.machine.(Sizer); ok {
		s.census.Store(new(statelimit.TakeCensus(machine.Sizes())))
		event.then()
	}
}

// findLargest adds up the shards' censuses. The lock keeps an older sum from replacing a newer one.
func (c *Coordinator) findLargest() {
	c.mu.Lock()
	defer c.mu.Unlock()
	var all []statelimit.Census
	for _, s := range c.shards {
		if census := s.census.Load(); census != nil {
			all = append(all, *census)
		}
	}
	c.cfg.Memory.SetLargest(statelimit.Largest(all...))
}

// Memory returns how much of Config.Memory is used.
func (c *Coordinator) Memory() problem.Usage {
	if c.cfg.Memory == nil {
		return problem.Usage{}
	}
	return c.cfg.Memory.Usage()
}
