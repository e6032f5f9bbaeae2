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
	broker, _ := c.searchBroker(ctx, metadataRequestWithoutTopics())
	return broker
}

// searchBroker is findBroker for a broker whose metadata the caller will show.
func (c *Client) searchBroker(ctx context.Context, req kmsg.Request) (kmsg.Requestor, kmsg.Response) {
	broker, resp := c.findBroker(ctx, req)
	return c.noteSource(broker), resp
}

// findBroker lets franz-go choose a listed broker for a request, and returns that broker and its response.
// If no listed broker responds within searchTimeout, it returns a bootstrap broker and no response.
func (c *Client) findBroker(ctx context.Context, req kmsg.Request) (kmsg.Requestor, kmsg.Response) {
	ctx, cancel := context.WithTimeout(ctx, c.withLinkDelay(searchTimeout))
	defer cancel()
	result := c.kgo.RequestSharded(ctx, req)[0]
	if result.Err != nil {
		return bootstrapBroker{c}, nil
	}
	return listedBroker{c, result.Meta.NodeID}, result.Resp
}

// noteSource records the broker that lists brokers, leaders or ISRs, for MetadataIsStale.
func (c *Client) noteSource(broker kmsg.Requestor) kmsg.Requestor {
	c.source.Store(&broker)
	return broker
}

// metadataSource returns the broker that noteSource has recorded last. Call it only right after a
// request for metadata, because a broker that responded earlier may hang by now.
func (c *Client) metadataSource() kmsg.Requestor { return *c.source.Load() }

// anyBroker sends each request to the broker that respondingBroker would return, and saves a round trip by
// searching with the request itself. The request must be safe to repeat. Its response must be small and
// quick, because it has to arrive within searchTimeout, and franz-go may cache it.
type anyBroker struct{ c *Client }

func (b anyBroker) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	broker, resp := b.c.searchBroker(ctx, req)
	if resp != nil {
		return resp, nil
	}
	return broker.Request(ctx, req)
}

// listedBroker sends requests on franz-go's connection to one broker. If that fails, a bootstrap
// broker takes its place. If the listed broker was the source, the bootstrap broker becomes the source.
type listedBroker struct {
	c  *Client
	id int32
}

func (b listedBroker) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	resp, err := b.c.neededBroker(b.id).Request(ctx, req)
	if err == nil || ctx.Err() != nil {
		return resp, err
	}
	if source := b.c.source.Load(); source != nil && *source == b {
		b.c.noteSource(bootstrapBroker{b.c})
	}
	return bootstrapBroker{b.c}.Request(ctx, req)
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
