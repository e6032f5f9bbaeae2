package admin

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
)

// franz-go retries a group without a coordinator forever, and no response says why there is none.
// The functions here end that wait at the timeout, and name the usual cause.

// awaitCoordinator returns nil once a group has a coordinator, or if ctx ends.
func (c *Client) awaitCoordinator(ctx context.Context, group string) error {
	found := func(ctx context.Context) bool {
		err := c.adm.FindGroupCoordinators(ctx, group)[group].Err
		code, refused := errors.AsType[*kerr.Error](err)
		return err == nil || (refused && !code.Retriable) // the consumer reports such a refusal
	}
	return c.awaitInternalTopic(ctx, group, protocol.OffsetsTopic, "offsets.topic.replication.factor", found)
}

// awaitShareState returns nil once the topic with the state of share groups exists, or if ctx ends.
// Brokers create it after the first member has joined. A principal that may not describe it does not wait.
func (c *Client) awaitShareState(ctx context.Context, group string) error {
	exists := func(ctx context.Context) bool {
		_, err := c.topic(ctx, protocol.ShareGroupStateTopic)
		return err == nil || isDenial(err)
	}
	return c.awaitInternalTopic(ctx, group, protocol.ShareGroupStateTopic, "share.coordinator.state.topic.replication.factor", exists)
}

func (c *Client) awaitInternalTopic(ctx context.Context, group, topic, replicasKey string, ready func(context.Context) bool) error {
	limited, cancel := context.WithTimeout(ctx, c.cfg.Timeout)
	defer cancel()
	for began := time.Now(); !ready(limited); {
		if !wait.Sleep(limited, retryPause) {
			cause := c.whyNoCoordinator(ctx, topic, replicasKey)
			if ctx.Err() != nil {
				return nil
			}
			return fmt.Errorf("group %q has no coordinator after %v: %w", group, c.cfg.Timeout, cause)
		}
		if time.Since(began) > noticeDelay && !c.notified.Load() {
			c.notify(c.whyNoCoordinator(ctx, topic, replicasKey))
		}
	}
	return nil
}

func (c *Client) whyNoCoordinator(ctx context.Context, topic, replicasKey string) error {
	ctx, cancel := context.WithTimeout(ctx, noticeDelay)
	defer cancel()
	const code, health = protocol.ErrCoordinatorNotAvailable, "klamm cluster health"
	resp, err := c.metadata(ctx, topic)
	switch {
	case err != nil || len(resp.Topics) != 1 || resp.Topics[0].ErrorCode == 0:
		return fmt.Errorf("%w; check the cluster with %s", code, health)
	case protocol.Error(resp.Topics[0].ErrorCode) == protocol.ErrUnknownTopicOrPartition:
		return fmt.Errorf("%w: the brokers have not created %s; their %s must not exceed the number of brokers, of which %d run (see %s)",
			code, topic, replicasKey, len(resp.Brokers), health)
	}
	return fmt.Errorf("%w; check that %s does not exceed the number of brokers, and see %s", code, replicasKey, health)
}
