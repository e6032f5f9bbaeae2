package transactions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin/internal/ask"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

const (
	// retryBackoff is the pause between two attempts.
	retryBackoff = 100 * time.Millisecond
	// maxPerRequest bounds the partitions or transactional IDs of one request.
	maxPerRequest = 1000
)

// Cluster is a client of a running cluster. It is not safe for concurrent use.
type Cluster struct {
	bootstrap *client.Conn
	requestor func(id int32) kmsg.Requestor
	brokers   map[protocol.NodeID]*broker
	leaders   map[protocol.TopicPartition]protocol.NodeID // as of the last refresh
}

// broker is a broker that the cluster takes to be running.
type broker struct {
	id      protocol.NodeID
	address string
	kmsg.Requestor
}

// NewCluster returns a client that reads metadata from bootstrap, which stays the caller's. The requestors of
// the brokers must limit their waits, so that a frozen broker does not use up the caller's deadline.
func NewCluster(bootstrap *client.Conn, requestor func(id int32) kmsg.Requestor) *Cluster {
	return &Cluster{bootstrap: bootstrap, requestor: requestor}
}

// send sends one request to a broker. Its error names the broker.
func send[R kmsg.Response](ctx context.Context, b *broker, req kmsg.Request) (resp R, err error) {
	response, err := b.Request(ctx, req)
	if err == nil {
		return response.(R), nil
	}
	if ctx.Err() != nil {
		err = errors.New("no response")
	}
	return resp, fmt.Errorf("%s to broker %d at %s: %w", kmsg.NameForKey(req.Key()), b.id, b.address, err)
}

// refresh reads the live brokers and the leaders of all partitions.
func (c *Cluster) refresh(ctx context.Context) error {
	resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, c.bootstrap)
	if err != nil {
		return err
	}
	c.brokers, c.leaders = make(map[protocol.NodeID]*broker), make(map[protocol.TopicPartition]protocol.NodeID)
	for _, b := range resp.Brokers {
		id := protocol.NodeID(b.NodeID)
		c.brokers[id] = &broker{id, protocol.JoinAddress(b.Host, b.Port), c.requestor(b.NodeID)}
	}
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

// liveBrokers returns the brokers of the last refresh, by node ID.
func (c *Cluster) liveBrokers() []*broker {
	return slices.SortedFunc(maps.Values(c.brokers), func(a, b *broker) int { return cmp.Compare(a.id, b.id) })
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
	return !errors.As(err, new(refusal)) && !ask.IsLoginRefused(err) && !slices.Contains(permanentCodes, protocol.CodeOf(err))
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
