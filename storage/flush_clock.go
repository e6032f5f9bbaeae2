package storage

import (
	"context"
	"math"
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
)

// maxFlushMs is the longest time that flush.ms can mean; above it, as by default,
// nobody syncs by time.
const maxFlushMs = math.MaxInt64 / int64(time.Millisecond)

// flushClock knows when logs that are to be synced by time (flush.ms) are due. A
// log is in it from its first append until it is due, so logs without such a
// setting, and quiet ones, cost nothing.
type flushClock struct {
	// wake tells run that something is due earlier than what it waits for. Size 1:
	// run looks at everything each time.
	wake chan struct{}

	mu  sync.Mutex
	due map[*Log]time.Time
	// deadlines is sorted by time, and then by arrival. An entry that differs from due is obsolete.
	deadlines []flushDeadline
}

type flushDeadline struct {
	log *Log
	at  time.Time
}

func newFlushClock() *flushClock {
	return &flushClock{wake: make(chan struct{}, 1), due: make(map[*Log]time.Time)}
}

// within sets a log to be synced after d, if it is not due before. It is called
// under the log's lock.
func (c *flushClock) within(l *Log, d time.Duration) {
	at := time.Now().Add(d)
	c.mu.Lock()
	defer c.mu.Unlock()
	if before, ok := c.due[l]; ok && !at.Before(before) {
		return
	}
	c.due[l] = at
	i := sort.Search(len(c.deadlines), func(i int) bool { return c.deadlines[i].at.After(at) })
	c.deadlines = slices.Insert(c.deadlines, i, flushDeadline{l, at})
	if i == 0 {
		wait.Signal(c.wake)
	}
}

// take removes a log that is due from the clock and returns it, or nil and how
// long nothing will be due.
func (c *flushClock) take(now time.Time) (*Log, time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.deadlines) > 0 {
		first := c.deadlines[0]
		if first.at.After(now) {
			return nil, first.at.Sub(now)
		}
		c.deadlines[0], c.deadlines = flushDeadline{}, c.deadlines[1:]
		if c.due[first.log].Equal(first.at) {
			// An append from here on sets it anew: the flush may miss it.
			delete(c.due, first.log)
			return first.log, 0
		}
	}
	return nil, math.MaxInt64
}

// run passes each log to the callback when it is due, until ctx ends.
func (c *flushClock) run(ctx context.Context, enqueue func(*Log)) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.wake:
		case <-timer.C:
		}
		for {
			l, wait := c.take(time.Now())
			if l == nil {
				timer.Reset(wait)
				break
			}
			enqueue(l)
		}
	}
}
