package server

import (
	"context"
	"time"
)

// Mute delays the connection's next request until d from now, because the client has
// exceeded a quota (KIP-219). Responses are still written. Any goroutine may call it.
func (c *Conn) Mute(d time.Duration) {
	until := time.Now().Add(d).UnixNano()
	for {
		if old := c.mutedUntil.Load(); old >= until || c.mutedUntil.CompareAndSwap(old, until) {
			return
		}
	}
}

// awaitUnmuted holds the request in f for as long as the connection is muted.
func (c *Conn) awaitUnmuted(ctx context.Context, f *frame) error {
	until := c.mutedUntil.Swap(0)
	if until == 0 {
		return nil
	}
	f.waiting()
	defer f.working()
	return pause(ctx, time.Until(time.Unix(0, until)))
}
