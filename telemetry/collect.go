package telemetry

import (
	"context"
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

// start begins a read. The channel receives its result, or nil if the collector is blocked.
func (c *collector) start(ctx context.Context) <-chan *exposition {
	// Both the deadline and the read may send, and only the first result is received.
	result := make(chan *exposition, 2)
	if c.overdue.Load() > 0 {
		result <- nil
		return result
	}
	stop := context.AfterFunc(ctx, func() {
		c.overdue.Add(1)
		result <- nil
	})
	go func() {
		e := newExposition()
		e.sizes, _ = c.sizes.Load().(map[*Family]int)
		c.read(e)
		c.sizes.Store(e.currentSizes())
		if !stop() {
			c.overdue.Add(-1)
		}
		result <- e
	}()
	return result
}

// collect runs all collectors concurrently, and merges the results of those that end in time.
func (m *Metrics) collect() *exposition {
	ctx, cancel := context.WithTimeout(context.Background(), collectTimeout)
	defer cancel()
	m.mu.Lock()
	collectors := m.collectors
	m.mu.Unlock()
	results := make([]<-chan *exposition, len(collectors))
	for i, c := range collectors {
		results[i] = c.start(ctx)
	}
	all, blocked := newExposition(), 0
	for _, result := range results {
		if e := <-result; e != nil {
			all.merge(e)
		} else {
			blocked++
		}
	}
	own := newExposition()
	own.emit(blockedCollectors, float64(blocked))
	own.merge(all)
	return own
}
