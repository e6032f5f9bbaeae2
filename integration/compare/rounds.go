package main

import (
	"cmp"
	"fmt"
	"math"
	"syscall"
	"time"
)

// runFunc runs a load on one target for about the given time.
type runFunc func(*target, time.Duration) ([]metric, error)

// alternate warms every target up, then runs them in turn, round by round.
func alternate(rep *report, name string, c *common, warmup, duration time.Duration, one runFunc) error {
	for round := range c.rounds + 1 {
		for _, tg := range c.targets {
			d := duration
			if round == 0 {
				if d = warmup; d == 0 {
					continue
				}
			}
			settle()
			ms, err := one(tg, d)
			if err != nil {
				return fmt.Errorf("%s, target %s: %w", name, tg.name, err)
			}
			if round > 0 {
				rep.add(name, tg.name, round, ms)
			}
		}
	}
	return nil
}

// settle has the kernel write dirty pages back, so that no target pays for the
// one before it.
func settle() {
	syscall.Sync()
	time.Sleep(200 * time.Millisecond)
}

// flatness follows the costs of consecutive runs.
type flatness struct {
	lowest float64
	steady int // runs since the last one that was clearly the cheapest so far
}

// add reports whether two runs in a row have not been 5% cheaper than all before them.
func (f *flatness) add(cost float64) bool {
	lowest := cmp.Or(f.lowest, math.Inf(1))
	f.steady++
	if cost < 0.95*lowest {
		f.steady = 0
	}
	f.lowest = min(lowest, cost)
	return f.steady >= 2
}

// warmUp runs a load for at least the given time, and then until the named cost is flat.
func warmUp(tg *target, one runFunc, cost string, least time.Duration) error {
	var costs flatness
	for began := time.Now(); ; {
		figures, err := one(tg, min(least/3, 20*time.Second))
		if err != nil {
			return fmt.Errorf("warm up %s: %w", tg.name, err)
		}
		if flat := costs.add(valueOf(figures, cost)); flat && time.Since(began) >= least {
			return nil
		}
	}
}

func valueOf(figures []metric, name string) float64 {
	for _, m := range figures {
		if m.name == name {
			return m.value
		}
	}
	panic("compare: the run has no metric " + name)
}
