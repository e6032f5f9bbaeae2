package node

import (
	"context"
	"errors"
	"fmt"
	"sync"
)

// stage is a group of goroutines that end together: the first error cancels them all.
type stage struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
	group  sync.WaitGroup

	mu  sync.Mutex
	err error // the first error, even if it came after the cancellation
}

// newStage returns a stage that does not end with ctx, because the node stops its stages in
// a fixed order.
func newStage(ctx context.Context) *stage {
	s := &stage{}
	s.ctx, s.cancel = context.WithCancelCause(context.WithoutCancel(ctx))
	return s
}

// errStopped is the cause of a stage that was told to end.
var errStopped = errors.New("stopped")

// run starts fn. An error, or a return before the stage is told to end, ends the stage.
func (s *stage) run(name string, fn func(context.Context) error) {
	s.group.Go(func() {
		err := fn(s.ctx)
		if s.ctx.Err() != nil && (err == nil || errors.Is(err, context.Canceled) || errors.Is(err, errStopped)) {
			return
		}
		if err == nil {
			err = errors.New("stopped unexpectedly")
		}
		s.fail(fmt.Errorf("%s: %w", name, err))
	})
}

// fail ends the stage with an error, unless it has one already.
func (s *stage) fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err == nil {
		s.err = err
		s.cancel(err)
	}
}

// stop ends the stage, waits for it, and returns its first error.
func (s *stage) stop() error {
	s.cancel(errStopped)
	s.group.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}
