package wait

import (
	"context"
	"sync"
	"time"
)

// clockTick is how often a Clock checks that the process runs. A gap of more than two ticks is a pause.
const clockTick = 500 * time.Millisecond

// Clock measures the time in which this process runs. It stands still while the process is
// stopped or starved, so that a timeout does not blame a peer whose request waits unread in
// a socket. Outside Run it notices no pauses. The zero value is ready for use.
type Clock struct {
	mu     sync.Mutex // a leaf
	seen   time.Time  // when the process last ran; zero outside Run
	paused time.Duration
}

// Run looks for pauses until ctx ends.
func (c *Clock) Run(ctx context.Context) {
	c.setSeen(time.Now())
	defer c.setSeen(time.Time{})
	for Tick(ctx, clockTick) {
		c.Paused()
	}
}

func (c *Clock) setSeen(at time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.seen = at
}

// Paused returns the sum of all pauses, including one that has only just ended.
func (c *Clock) Paused() time.Duration {
	_, paused := c.read()
	return paused
}

// Now returns the current time less all pauses. Compare it only with other results of Now.
func (c *Clock) Now() time.Time {
	now, paused := c.read()
	return now.Add(-paused)
}

func (c *Clock) read() (now time.Time, paused time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now = time.Now()
	if !c.seen.IsZero() {
		if gap := now.Sub(c.seen); gap > 2*clockTick {
			c.paused += gap - clockTick // some time must pass, or a starved process would never time out
		}
		c.seen = now
	}
	return now, c.paused
}
