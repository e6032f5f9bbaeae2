package wait

import (
	"context"
	"time"
)

// Backoff is a series of pauses between attempts. Each pause is twice the one before, up to a limit.
// It is not safe for concurrent use, and a copy continues the series on its own.
type Backoff struct {
	first, limit time.Duration
	last         time.Duration
}

// NewBackoff returns a series that starts with first, which must be positive. No pause exceeds limit,
// not even the first.
func NewBackoff(first, limit time.Duration) Backoff {
	return Backoff{first: first, limit: limit}
}

// Next returns the next pause, for a caller that does its own waiting.
func (b *Backoff) Next() time.Duration {
	if b.last > b.limit/2 {
		b.last = b.limit // doubling could overflow
	} else {
		b.last = min(max(2*b.last, b.first), b.limit)
	}
	return b.last
}

// Sleep waits for the next pause, and reports false if ctx ends first.
func (b *Backoff) Sleep(ctx context.Context) bool { return Sleep(ctx, b.Next()) }

// Last returns the most recent pause, or 0 if the series has not started or has been reset.
func (b *Backoff) Last() time.Duration { return b.last }

// Reset starts the series again, usually after a success.
func (b *Backoff) Reset() { b.last = 0 }
