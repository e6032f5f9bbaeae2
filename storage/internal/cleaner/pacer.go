package cleaner

import (
	"context"
	"time"

	"golang.org/x/time/rate"
)

// saturatedYield is the duration of a yield from which the processor counts as saturated.
const saturatedYield = time.Millisecond

// pacer keeps a pass from delaying requests.
type pacer struct {
	limiter   *rate.Limiter
	nextYield time.Time
}

// throttle waits until n more bytes of I/O are within the limit.
func (p *pacer) throttle(ctx context.Context, n int) error {
	p.maybeYield()
	for burst := p.limiter.Burst(); n > 0; n -= burst {
		if err := p.limiter.WaitN(ctx, min(n, burst)); err != nil {
			return err
		}
	}
	return nil
}

// maybeYield runs the threads that the kernel has queued behind this one. They would otherwise
// wait milliseconds for the end of its time slice. On a saturated processor the pass then
// runs for as long as it has waited, so that it keeps its share.
func (p *pacer) maybeYield() {
	if began := time.Now(); !began.Before(p.nextYield) {
		yieldProcessor()
		if waited := time.Since(began); waited > saturatedYield {
			p.nextYield = began.Add(2 * waited)
		}
	}
}
