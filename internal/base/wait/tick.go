package wait

import (
	"context"
	"time"
)

// UntilTick returns the time until the next multiple of an interval on the monotonic clock. It is positive, and
// at most the interval.
//
// Periodic tasks wait for that instead of using their own tickers, so that an idle process wakes up once for all
// tasks that are due. A wake-up costs several context switches, which is far more than most of these tasks do.
func UntilTick(interval time.Duration) time.Duration {
	return interval - time.Duration(Stamp(time.Now()))%interval
}

// Tick waits for the next multiple of an interval, and reports false if ctx ends first.
func Tick(ctx context.Context, interval time.Duration) bool { return Sleep(ctx, UntilTick(interval)) }
