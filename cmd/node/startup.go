package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/node/host"
)

// runWithStartupLimit runs the roles, and stops them if the node is not ready by
// the deadline that server.max.startup.time.ms sets.
func (n *node) runWithStartupLimit(ctx context.Context, begin time.Time) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	limit := n.Config.Node.MaxStartupTime
	tooSlow := fmt.Errorf("the node did not start within server.max.startup.time.ms (%v); check that a majority of the controllers is reachable", limit)
	if limit > 0 {
		timer := time.AfterFunc(limit-time.Since(begin), func() {
			if !wait.IsClosed(n.ready) {
				cancel(tooSlow)
			}
		})
		defer timer.Stop()
	}
	err := n.runRoles(ctx)
	if errors.Is(context.Cause(ctx), tooSlow) {
		err = errors.Join(tooSlow, err)
	}
	// Either role may be the first to notice the failure, and the message must not depend on that.
	if dir := n.Dirs[0]; err != nil && dir.Err() != nil {
		err = fmt.Errorf("the node cannot run without %s, because it holds the metadata log: %w", dir.Path(), err)
	}
	if member := n.quorumMember(); err != nil && member != nil {
		return errors.Join(member.Obstacle(), err)
	}
	return err
}

// brokerReady ends the start of a broker, once its listeners accept connections.
func (n *node) brokerReady() {
	// Testcontainers waits for the second or the third sentence, which Kafka logs.
	n.Log.Info().Msg("the broker accepts connections. Transitioning from RECOVERY to RUNNING. Kafka Server started")
	n.markReady()
}

func (n *node) markReady() {
	close(n.ready)
	if n.opts.Ready != nil {
		n.opts.Ready()
	}
}

// awaitQuorum ends the start of a controller-only node, once it knows a leader.
func (n *node) awaitQuorum(ctx context.Context, c host.Quorum) {
	for {
		leader, changed := c.Leader()
		if leader >= 0 {
			n.markReady()
			return
		}
		if !wait.Receive(ctx, changed) {
			return
		}
	}
}
