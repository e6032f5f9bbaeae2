package admin

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin/internal/ask"
	"github.com/klamm/klamm/protocol/client"
)

// brokerTimeout limits the wait for one broker, so that a frozen broker does not use up an operation's timeout.
const brokerTimeout = 5 * time.Second

// withLinkDelay extends a short timeout for a slow link, by the time of two handshakes: one for a new
// connection, and one as a bound for the round trip. The result is rounded, because messages show it.
func (c *Client) withLinkDelay(timeout time.Duration) time.Duration {
	return (timeout + 2*time.Duration(c.handshakeTime.Load())).Round(100 * time.Millisecond)
}

// briefTimeout is brokerTimeout for a step that must leave at least half of Config.Timeout to later steps.
func (c *Client) briefTimeout() time.Duration { return min(brokerTimeout, c.cfg.Timeout/2) }

// broker returns a requestor for one broker, without which the operation can still give a partial result.
// Requests use franz-go's connection and are not retried. Use ask.Each to ask several brokers.
func (c *Client) broker(id int32) kmsg.Requestor { return c.brokerWithin(brokerTimeout, id) }

// neededBroker is like broker, for a response that the operation needs, and that may be large. Each request
// may take the whole of Config.Timeout.
func (c *Client) neededBroker(id int32) kmsg.Requestor { return c.brokerWithin(c.cfg.Timeout, id) }

func (c *Client) brokerWithin(timeout time.Duration, id int32) kmsg.Requestor {
	return ask.Within(timeout, c.kgo.Broker(int(id)))
}

// withBootstrapBroker is like with, for an operation that also asks particular brokers. It first lets
// franz-go learn their addresses, which would otherwise count against the timeout of the first request.
func (c *Client) withBootstrapBroker(ctx context.Context, do func(context.Context, *client.Conn) error) error {
	if c.kgo == nil {
		return errNeedsBroker
	}
	return c.atAnyAddress(ctx, func(ctx context.Context, target dialTarget) error {
		return c.withOne(ctx, target, func(ctx context.Context, conn *client.Conn) error {
			if len(c.kgo.DiscoveredBrokers()) == 0 {
				c.responded(target.address)
				c.respondingBroker(ctx)
			}
			return do(ctx, conn)
		})
	})
}

// unfenced returns the brokers that the cluster takes to be running.
func unfenced(brokers []Broker) []Broker {
	return slices.DeleteFunc(slices.Clone(brokers), func(b Broker) bool { return b.Fenced })
}
