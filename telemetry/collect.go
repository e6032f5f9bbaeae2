package telemetry

import (
	"context"
	"fmt"
	"runtime/debug"
	"sync/atomic"
	"time"
)

// collectTimeout is how long a scrape waits for its collectors. A collector may need a lock that a
// hanging write holds, and the metrics that report the hang must not depend on it.
const collectTimeout = 3 * time.Second

var blockedCollectors = &Family{
	Name: "klamm_metrics_blocked_collectors",
	Help: "Groups of metrics that this scrape lacks because reading them blocks, as while a disk hangs.",
}

// collector reads some families.
type collector struct {
	read func(*exposition)
	// overdue counts the reads that have outlasted their scrape. While there is one, scrapes skip
	// the collector, so they neither wait for it again nor pile up goroutines.
	overdue atomic.Int32
	sizes   atomic.Value // map[*Family]int, for exposition.sizes
}

// reading is the result of one read. Both fields are empty if the collector is blocked.
type reading struct {
	series *exposition
	// panicked has the value and the stack of a panic.
	panicked string
}

// start begins a read. The channel receives its result.
func (c *collector) start(ctx context.Context) <-chan reading {
	// Both the deadline and the read may send, and only the first result is received.
	result := make(chan reading, 2)
	if c.overdue.Load() > 0 {
		result <- reading{}
		return result
	}
	stop := context.AfterFunc(ctx, func() {
		c.overdue.Add(1)
		result <- reading{}
	})
	go func() {
		r := c.run()
		if !stop() {
			c.overdue.Add(-1)
		}
		result <- r
	}()
	return result
}

// run recovers from a panic, because on this goroutine it would end the process instead of the scrape.
func (c *collector) run() (r reading) {
	defer func() {
		if value := recover(); value != nil {
			r.panicked = fmt.Sprintf("%v\n%s", value, debug.Stack())
		}
	}()
	e := newExposition()
	e.sizes, _ = c.sizes.Load().(map[*Family]int)
	c.read(e)
	c.sizes.Store(e.currentSizes())
	return reading{series: e}
}

// collect runs all collectors concurrently, and merges the results of those that end in time.
func (m *Metrics) collect() *exposition {
	ctx, cancel := context.WithTimeout(context.Background(), collectTimeout)
	defer cancel()
	m.mu.Lock()
	collectors := m.collectors
	m.mu.Unlock()
	results := make([]<-chan reading, len(collectors))
	for i, c := range collectors {
		results[i] = c.start(ctx)
	}
	all, blocked := newExposition(), 0
	for _, result := range results {
		switch r := <-result; {
		case r.panicked != "":
			panic(r.panicked) // net/http logs it, and fails this scrape
		case r.series != nil:
			all.merge(r.series)
		default:
			blocked++
		}
	}
	own := newExposition()
	own.emit(blockedCollectors, float64(blocked))
	own.merge(all)
	return own
}
