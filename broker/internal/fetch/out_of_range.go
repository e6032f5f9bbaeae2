package fetch

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// CatchUpTimeout limits a request's wait for the controller's committed metadata.
const CatchUpTimeout = time.Second

// hasOutOfRange reports whether a consumer would get OFFSET_OUT_OF_RANGE. A leader that was frozen
// or isolated may not know that it has been replaced. It would report its successor's offsets as
// out of range, and the consumer would reset its position.
func (run *fetchRun) hasOutOfRange() bool {
	if run.follower {
		return false // a follower's leader epoch exposes a stale leader
	}
	for i := range run.items {
		if errors.Is(run.items[i].err, protocol.ErrOffsetOutOfRange) {
			return true
		}
	}
	return false
}

// confirmOutOfRange reads again after catching up with the controller, and responds. If it cannot
// catch up, it returns OFFSET_NOT_AVAILABLE instead.
func (run *fetchRun) confirmOutOfRange(ctx context.Context) server.Answer {
	run.releaseAll()
	within, cancel := context.WithTimeout(ctx, CatchUpTimeout)
	defer cancel()
	catchUpErr := run.h.images.CatchUp(within)
	if err := ctx.Err(); err != nil {
		return server.Answer{Close: fmt.Errorf("fetch waited for the controller: %w", err)}
	}
	run.read()
	for i := range run.items {
		if it := &run.items[i]; catchUpErr != nil && errors.Is(it.err, protocol.ErrOffsetOutOfRange) {
			it.err = fmt.Errorf("%w: out of range, unless there is another leader: %w", protocol.ErrOffsetNotAvailable, catchUpErr)
		}
	}
	return run.respond()
}
