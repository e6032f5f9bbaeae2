package admin

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol/client"
)

// searchTimeout limits the search for a listed broker that responds.
const searchTimeout = 2 * time.Second

// respondingBroker returns a broker for requests that any broker can serve. franz-go alone would
// keep trying the listed brokers, although most of them may be dead or unreachable from here. Its
// cache would also hold two more copies of each partition in a Metadata response.
func (c *Client) respondingBroker(ctx context.Context) kmsg.Requestor {
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	if _, err := (anyBroker{c}).Request(ctx, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}); err != nil {
		return c.noteSource(bootstrapBroker{c})
	}
	return *c.source.Load()
}

// noteSource records the broker that lists brokers, leaders or ISRs, for MetadataIsStale.
func (c *Client) noteSource(broker kmsg.Requestor) kmsg.Requestor {
	c.source.Store(&broker)
	return broker
}

// anyBroker lets franz-go choose the broker, and notes it as the source.
type anyBroker struct{ c *Client }

func (b anyBroker) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	result := b.c.kgo.RequestSharded(ctx, req)[0]
	if result.Err == nil {
		b.c.noteSource(listedBroker{b.c, result.Meta.NodeID})
	}
	return result.Resp, result.Err
}

// listedBroker sends requests on franz-go's connection to one broker. If that fails, a bootstrap
// broker takes its place, also as the source.
type listedBroker struct {
	c  *Client
	id int32
}

func (b listedBroker) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	resp, err := b.c.kgo.Broker(int(b.id)).Request(ctx, req)
	if err != nil && ctx.Err() == nil {
		return b.c.noteSource(bootstrapBroker{b.c}).Request(ctx, req)
	}
	return resp, err
}

// bootstrapBroker sends each request on a new connection, with the retries of Client.with.
type bootstrapBroker struct{ c *Client }

func (b bootstrapBroker) Request(ctx context.Context, req kmsg.Request) (resp kmsg.Response, err error) {
	err = b.c.with(ctx, func(ctx context.Context, conn *client.Conn) (err error) {
		resp, err = conn.Request(ctx, req)
		return err
	})
	return resp, err
}
