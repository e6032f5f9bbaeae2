package node

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// runWithStartupLimit runs the roles, and stops them if the node is not ready by
// the deadline that server.max.startup.time.ms sets.
func (n *node) runWithStartupLimit(ctx context.Context, meta *metadata, begin time.Time) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	limit := n.cfg.Node.MaxStartupTime
	tooSlow := fmt.Errorf("the node did not start within server.max.startup.time.ms (%v); check that a majority of the controllers is reachable", limit)
	if limit > 0 {
		timer := time.AfterFunc(limit-time.Since(begin), func() {
			select {
			case <-n.ready:
			default:
				cancel(tooSlow)
			}
		})
		defer timer.Stop()
	}
	err := n.runRoles(ctx, meta)
	if errors.Is(context.Cause(ctx), tooSlow) {
		err = errors.Join(tooSlow, err)
	}
	if err != nil {
		return errors.Join(n.obstacle(), err)
	}
	return nil
}

// brokerReady ends the start of a broker, once its listeners accept connections.
func (n *node) brokerReady() {
	// Testcontainers waits for the second sentence, which Kafka logs.
	n.log.Info().Msg("the broker accepts connections. Transitioning from RECOVERY to RUNNING")
	n.markReady()
}

func (n *node) markReady() {
	close(n.ready)
	if n.opts.Ready != nil {
		n.opts.Ready()
	}
}

// awaitQuorum ends the start of a controller-only node, once it knows a leader.
func (n *node) awaitQuorum(ctx context.Context, c controllers) {
	for {
		leader, changed := c.Leader()
		if leader >= 0 {
			n.markReady()
			return
		}
		if !received(ctx, changed) {
			return
		}
	}
}

// received waits for ch, and returns false if ctx ends first.
func received[T any](ctx context.Context, ch <-chan T) bool {
	select {
	case <-ch:
		return true
	case <-ctx.Done():
		return false
	}
}

// obstacle returns why this node takes no part in the quorum or cannot follow it, if it knows.
func (n *node) obstacle() error {
	if q := n.gauges.quorum.Load(); q != nil {
		return q.engine.Obstacle()
	}
	return nil
}
