package sharedsync

import "time"

const (
	// probation is how long the sharing must go without a timeout until earlier ones are forgotten.
	probation = 10 * time.Second
	// pauseGrowth is the factor between the pauses after consecutive timeouts.
	pauseGrowth = 4
	maxPause    = 10 * time.Minute
)

// backoff pauses the sharing while syncs keep timing out. A single timeout causes no pause: that
// sync has written what had accumulated, so the next one shows whether the cause lasts.
type backoff struct {
	until time.Time
	pause time.Duration
}

// timedOut records a sync that exceeded its timeout, and returns the pause that follows it.
func (b *backoff) timedOut(began, ended time.Time) time.Duration {
	if began.Sub(b.until) > probation {
		b.pause = 0
	} else {
		b.pause = min(pauseGrowth*max(b.pause, ended.Sub(began)), maxPause)
	}
	b.until = ended.Add(b.pause)
	return b.pause
}
