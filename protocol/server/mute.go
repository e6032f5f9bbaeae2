package server

import (
	"context"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
)

// unmuted is the value of mutedUntil once a mute has ended. It is 0 before the first.
const unmuted = -1

// Mute delays the connection's next request until d from now, because the client has
// exceeded a quota (KIP-219). Responses are still written. Any goroutine may call it.
func (c *Conn) Mute(d time.Duration) {
	if d <= 0 {
		return
	}
	until := wait.Stamp(time.Now().Add(d))
	for {
		if old := c.mutedUntil.Load(); old >= until || c.mutedUntil.CompareAndSwap(old, until) {
			return
		}
	}
}

// WasMuted reports whether the connection is or has ever been muted.
func (c *Conn) WasMuted() bool { return c.mutedUntil.Load() != 0 }

// SetDeferred records whether a quota withholds records from the connection's fetches.
func (c *Conn) SetDeferred(deferred bool) {
	if deferred {
		c.deferredSince.CompareAndSwap(0, wait.Stamp(time.Now()))
	} else {
		c.deferredSince.Store(0)
	}
}

// Deferred returns for how long a quota has withheld records, and false if it does not.
func (c *Conn) Deferred() (time.Duration, bool) {
	since := c.deferredSince.Load()
	if since == 0 {
		return 0, false
	}
	return max(0, time.Since(wait.FromStamp(since))), true
}

// LoggingIn reports whether the SASL login is still to come, so that Principal is not
// the client's yet. Only a Handler or a Rule may call it.
func (c *Conn) LoggingIn() bool { return c.session.loggingIn() }

// awaitUnmuted holds the request in f for as long as the connection is muted.
func (c *Conn) awaitUnmuted(ctx context.Context, f *frame) error {
	for {
		until := c.mutedUntil.Load()
		if until == 0 || until == unmuted {
			return nil
		}
		f.waiting()
		slept := wait.Sleep(ctx, time.Until(wait.FromStamp(until)))
		f.working()
		if !slept {
			return ctx.Err()
		}
		c.mutedUntil.CompareAndSwap(until, unmuted) // unless the mute was extended
	}
}
