package transactions

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

const (
	// requestTimeout keeps one unresponsive broker from using up the caller's deadline.
	requestTimeout = 5 * time.Second
	// retryBackoff is the pause between two attempts.
	retryBackoff = 100 * time.Millisecond
	// maxPerRequest bounds the partitions or transactional IDs of one request.
	maxPerRequest = 1000
)

// Dialer connects to a broker.
type Dialer func(ctx context.Context, address string) (*client.Conn, error)

// Cluster is a client of a running cluster. It is not safe for concurrent use.
type Cluster struct {
	bootstrap *client.Conn
	dial      Dialer
	brokers   map[protocol.NodeID]*broker
	leaders   map[protocol.TopicPartition]protocol.NodeID // as of the last refresh
}

// broker is a connection that is opened on demand. One goroutine uses it at a time.
type broker struct {
	id      protocol.NodeID
	address string
	dial    Dialer
	conn    *client.Conn
}

// NewCluster returns a client that reads metadata from bootstrap, which stays the caller's.
func NewCluster(bootstrap *client.Conn, dial Dialer) *Cluster {
	return &Cluster{bootstrap: bootstrap, dial: dial}
}

// Close closes the connections that the Cluster has opened.
func (c *Cluster) Close() {
	for _, b := range c.brokers {
		b.close()
	}
}

func (b *broker) close() {
	if b.conn != nil {
		_ = b.conn.Close()
		b.conn = nil
	}
}

// ask sends one request to a broker.
func ask[R kmsg.Response](ctx context.Context, b *broker, req kmsg.Request) (resp R, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if b.conn == nil {
		b.conn, err = b.dial(ctx, b.address)
	}
	var response kmsg.Response
	if err == nil {
		response, err = b.conn.Request(ctx, req)
	}
	if err == nil {
		return response.(R), nil
	}
	b.close()
	if ctx.Err() != nil {
		err = errors.New("no response")
	}
	return resp, fmt.Errorf("%s to broker %d at %s: %w", kmsg.NameForKey(req.Key()), b.id, b.address, err)
}

// refresh reads the live brokers and the leaders of all partitions.
func (c *Cluster) refresh(ctx context.Context) error {
	response, err := c.bootstrap.Request(ctx, kmsg.NewPtrMetadataRequest())
	if err != nil {
		return err
	}
	resp := response.(*kmsg.MetadataResponse)
	live := make(map[protocol.NodeID]*broker)
	for _, b := range resp.Brokers {
		id, address := protocol.NodeID(b.NodeID), protocol.JoinAddress(b.Host, b.Port)
		if known := c.brokers[id]; known != nil && known.address == address {
			live[id] = known
			delete(c.brokers, id)
		} else {
			live[id] = &broker{id: id, address: address, dial: c.dial}
		}
	}
	c.Close()
	c.brokers, c.leaders = live, make(map[protocol.TopicPartition]protocol.NodeID)
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			c.leaders[protocol.TopicPartition{Topic: *topic.Topic, Partition: p.Partition}] = protocol.NodeID(p.Leader)
		}
	}
	return nil
}

// leader returns the broker that leads a partition.
func (c *Cluster) leader(tp protocol.TopicPartition) (*broker, error) {
	if b := c.brokers[c.leaders[tp]]; b != nil {
		return b, nil
	}
	return nil, fmt.Errorf("%s: %w", tp, protocol.ErrLeaderNotAvailable)
}

// eachBroker calls do for all live brokers concurrently. The results are in order of node ID.
func eachBroker[T any](c *Cluster, do func(*broker) T) []T {
	results := make([]T, len(c.brokers))
	var running sync.WaitGroup
	for i, id := range slices.Sorted(maps.Keys(c.brokers)) {
		running.Go(func() { results[i] = do(c.brokers[id]) })
	}
	running.Wait()
	return results
}

// refusal is an error that another attempt does not change.
type refusal struct{ error }

func (r refusal) Unwrap() error { return r.error }

func refusef(format string, args ...any) error { return refusal{fmt.Errorf(format, args...)} }

var permanentCodes = []protocol.Error{
	protocol.ErrUnsupportedVersion, protocol.ErrInvalidRequest, protocol.ErrInvalidTransactionTimeout,
	protocol.ErrClusterAuthorizationFailed, protocol.ErrTopicAuthorizationFailed, protocol.ErrTransactionalIDAuthorizationFailed,
}

func retriable(err error) bool {
	return !errors.As(err, new(refusal)) && !client.IsAuthenticationFailure(err) && !slices.Contains(permanentCodes, protocol.CodeOf(err))
}

// retry calls attempt with fresh metadata until it succeeds or fails permanently. When
// ctx ends, it returns the error of the last attempt that was not cut short.
func (c *Cluster) retry(ctx context.Context, attempt func() error) error {
	var last error
	for {
		err := c.refresh(ctx)
		if err == nil {
			err = attempt()
		}
		if err == nil || !retriable(err) || c.bootstrap.Err() != nil {
			return err
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
		if !wait.Sleep(ctx, retryBackoff) {
			return last
		}
	}
}

// errorOf converts an error code of a response.
func errorOf(code int16) error {
	if code == 0 {
		return nil
	}
	return protocol.Error(code)
}
