package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"
)

// Stage is a group of goroutines that stop together. The first error cancels them all.
type Stage struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
	group  *errgroup.Group
	failed chan error // size 1: the first error
}

// NewStage returns a stage that does not end with ctx, because the node stops its stages in
// a fixed order.
func NewStage(ctx context.Context) *Stage {
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	group, ctx := errgroup.WithContext(ctx)
	return &Stage{ctx, cancel, group, make(chan error, 1)}
}

// errStopped is the cause with which Stop cancels a stage.
var errStopped = errors.New("stopped")

// Run starts a task that must run until the stage ends. An error or an earlier return ends the stage.
func (s *Stage) Run(name string, task func(context.Context) error) {
	s.Go(func(ctx context.Context) error {
		err := task(ctx)
		if ctx.Err() != nil && (err == nil || errors.Is(err, context.Canceled) || errors.Is(err, errStopped)) {
			return nil
		}
		return fmt.Errorf("%s: %w", name, cmp.Or(err, errors.New("stopped unexpectedly")))
	})
}

// Go starts a task that may finish before the stage does. An error ends the stage.
func (s *Stage) Go(task func(context.Context) error) {
	s.group.Go(func() error {
		err := task(s.ctx)
		if err != nil {
			select {
			case s.failed <- err:
			default:
			}
		}
		return err
	})
}

// Failed delivers the first error at once, while Stop waits for all other tasks too.
func (s *Stage) Failed() <-chan error { return s.failed }

// Context ends when the stage fails or is stopped.
func (s *Stage) Context() context.Context { return s.ctx }

// Guard returns a context that ends with ctx or with the stage, for work that depends on the stage.
func (s *Stage) Guard(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(s.ctx, cancel)
	return ctx, func() { stop(); cancel() }
}

// Stop ends the stage and waits for it. It returns the first error, even one that came after
// the cancellation.
func (s *Stage) Stop() error {
	s.cancel(errStopped)
	return s.group.Wait()
}
