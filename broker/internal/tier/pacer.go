package tier

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/klamm/klamm/internal/base/wait"
)

// pacer limits the average rate of transfers (KIP-956). Each runs at full speed, and delays the
// next. A rate over a window, such as quota.Rate, would forget a segment that exceeds the window.
type pacer struct {
	rate atomic.Int64 // bytes per second; 0 is no limit

	mu      sync.Mutex
	debt    float64 // in bytes
	updated time.Time
}

// setRate changes the limit. Kafka's default, the largest value, is no limit either.
func (p *pacer) setRate(bytesPerSecond int64) {
	if bytesPerSecond == math.MaxInt64 {
		bytesPerSecond = 0
	}
	p.add(0) // the time until now pays at the former rate
	p.mu.Lock()
	defer p.mu.Unlock()
	p.rate.Store(bytesPerSecond)
	if bytesPerSecond == 0 {
		p.debt = 0
	}
}

// add records a transfer, and returns the time until the next may begin, at most a tick.
func (p *pacer) add(bytes int64) time.Duration {
	rate := float64(p.rate.Load())
	if rate == 0 {
		return 0
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	p.debt, p.updated = max(p.debt-rate*now.Sub(p.updated).Seconds(), 0)+float64(bytes), now
	return time.Duration(min(p.debt/rate, tick.Seconds()) * float64(time.Second)).Truncate(time.Millisecond)
}

func (p *pacer) delay() time.Duration { return p.add(0) }

// admit waits until the rate allows another transfer. The caller must call leave once it has recorded the transfer,
// or given it up, and may call it again. Until then, but for at most a tick, it keeps back the callers with the
// same queue, which has a size of 1. Otherwise all would begin as soon as the debt is paid.
func (p *pacer) admit(ctx context.Context, queue *semaphore.Weighted) (leave func(), _ error) {
	if p.rate.Load() == 0 {
		return func() {}, ctx.Err()
	}
	if err := queue.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	release := sync.OnceFunc(func() { queue.Release(1) })
	if err := p.wait(ctx); err != nil {
		release()
		return nil, err
	}
	timeout := time.AfterFunc(tick, release)
	return func() {
		timeout.Stop()
		release()
	}, nil
}

func (p *pacer) wait(ctx context.Context) error {
	for d := p.delay(); d > 0 && wait.Sleep(ctx, d); d = p.delay() {
	}
	return ctx.Err()
}
