package sharedsync

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// maxBacklogBytes is the most that a shared sync should write out for others.
	maxBacklogBytes = 1 << 20
	// drainBytesPerSecond is how fast the estimate falls. Without it, the slowest writer would reach the
	// limit at some time, and prevent the very syncs that keep its backlog small.
	drainBytesPerSecond = 1 << 20
	// writebackTime is the time within which Linux writes a dirty page by default.
	writebackTime = 35 * time.Second
	// fileBytes is what a changed file costs beyond its new bytes: a partial page, and its inode.
	fileBytes = 8 << 10
	// settleBytes is how much writers add before one of them takes the lock and reads the clock.
	settleBytes = 256 << 10
)

// Backlog estimates what the broker has written to a volume without waiting for a sync. Linux has
// no such figure for one file system. The zero value is ready for use.
type Backlog struct {
	added atomic.Int64 // since the last settleLocked
	// period counts the intervals in each of which a file is charged fileBytes once. One ends with
	// a shared sync, or after a second in which none was allowed.
	period atomic.Int64

	mu                   sync.Mutex
	bytes                float64
	settled, periodBegan time.Time
}

func (b *Backlog) add(size int) {
	if b.added.Add(int64(size)) >= settleBytes {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.settleLocked(time.Now())
	}
}

func (b *Backlog) settleLocked(now time.Time) {
	left := max(b.bytes-now.Sub(b.settled).Seconds()*drainBytesPerSecond, 0)
	b.bytes = min(left+float64(b.added.Swap(0)), maxBacklogBytes+writebackTime.Seconds()*drainBytesPerSecond)
	b.settled = now
}

// tryClear reports whether the backlog is small enough for a sync of the volume. If so, it resets the
// backlog, and the caller must start that sync.
func (b *Backlog) tryClear(now time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.settleLocked(now)
	small := b.bytes <= maxBacklogBytes
	if small {
		b.bytes = 0
	}
	if small || now.Sub(b.periodBegan) >= time.Second {
		b.period.Add(1)
		b.periodBegan = now
	}
	return small
}
