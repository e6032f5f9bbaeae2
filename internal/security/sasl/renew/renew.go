// Package renew caches a credential that expires, such as an OAuth token or a Kerberos ticket.
//
// A Cache has no timer. The first caller after the renewal time starts one fetch, and callers
// keep getting the old credential while it is valid, so that a slow provider delays no
// connection. The fetch runs in a goroutine that outlives its callers: a connection that gives
// up must not cancel the work that the next one needs. The fetch function bounds its time.
package renew

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/rs/zerolog"
)

const (
	// minInterval is the shortest time from the end of one fetch to the start of the next.
	minInterval = time.Second
	// maxMargin bounds the last tenth of a credential's life, in which it is not handed out
	// because it could expire on its way to the server.
	maxMargin = 10 * time.Second
)

// Credential is a value with its schedule.
type Credential[T any] struct {
	Value            T
	RenewAt, Expires time.Time
}

// Cache holds one credential. It is safe for concurrent use.
type Cache[T any] struct {
	fetch func() (Credential[T], error)
	log   zerolog.Logger

	mu          sync.Mutex
	current     Credential[T]
	usableUntil time.Time
	err         error // of the last fetch
	fetched     time.Time
	done        chan struct{} // non-nil while a fetch runs
}

// New returns an empty cache.
func New[T any](fetch func() (Credential[T], error), log zerolog.Logger) *Cache[T] {
	return &Cache[T]{fetch: fetch, log: log}
}

// Get returns a valid credential, and waits for one if there is none.
func (c *Cache[T]) Get(ctx context.Context) (T, error) {
	c.mu.Lock()
	now := time.Now()
	value, usable := c.current.Value, now.Before(c.usableUntil)
	if (!usable || !now.Before(c.current.RenewAt)) && c.done == nil && now.Sub(c.fetched) >= minInterval {
		c.done = make(chan struct{})
		go c.refresh()
	}
	done := c.done
	c.mu.Unlock()
	if usable {
		return value, nil
	}
	var none T
	if done != nil {
		select {
		case <-done:
		case <-ctx.Done():
			return none, fmt.Errorf("wait for the credential: %w", context.Cause(ctx))
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil {
		return none, c.err
	}
	return c.current.Value, nil
}

// Discard makes Get fetch again, because a server has refused the credential.
func (c *Cache[T]) Discard() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.usableUntil = time.Time{}
}

func (c *Cache[T]) refresh() {
	credential, err := c.fetch()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.err, c.fetched = err, time.Now()
	switch {
	case err == nil:
		c.current = credential
		c.usableUntil = credential.Expires.Add(-min(credential.Expires.Sub(c.fetched)/10, maxMargin))
	case c.fetched.Before(c.usableUntil): // no caller sees this error
		c.log.Warn().Err(err).Time("expires", c.current.Expires).Msg("cannot renew the login credential; using the current one until it expires")
	}
	close(c.done)
	c.done = nil
}
