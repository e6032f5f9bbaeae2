package kerberos

import (
	"crypto/sha256"
	"sync"
	"time"
)

// maxRemembered bounds one generation of the replay cache. Only valid tickets add to it.
const maxRemembered = 100_000

// replays is shared by all listeners, because they usually share a service principal.
var replays replayCache

// replayCache remembers authenticators for as long as their timestamp is acceptable, unless
// more than maxRemembered others follow.
type replayCache struct {
	mu                sync.Mutex
	current, previous map[[sha256.Size]byte]bool
	started           time.Time // of the current generation
}

// add reports whether the authenticator is new.
func (c *replayCache) add(authenticator []byte, now time.Time, skew time.Duration) bool {
	digest := sha256.Sum256(authenticator)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current[digest] || c.previous[digest] {
		return false
	}
	if now.Sub(c.started) > 2*skew || len(c.current) >= maxRemembered {
		c.previous, c.current, c.started = c.current, map[[sha256.Size]byte]bool{}, now
	}
	c.current[digest] = true
	return true
}
