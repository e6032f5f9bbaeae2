package admin

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/internal/base/dial"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol/client"
)

// fencingCheckInterval is how often a new connection without a response checks whether its broker is fenced.
const fencingCheckInterval = time.Second

// dialBroker opens a connection for franz-go. A broker that is frozen or cut off would keep franz-go
// waiting for 10 s in each attempt, so the connection fails as soon as the cluster fences the broker.
// After the first response the connection is left alone, because a later request may not be safe to repeat.
func (c *Client) dialBroker(ctx context.Context, _, address string) (net.Conn, error) {
	const advice = "check that the broker is running, and that its advertised.listeners can be reached from here"
	defer c.reportDelay(fmt.Errorf("%s does not respond; %s", address, advice))()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	c.silences.await(address)
	stop := c.watchFencing(address, cancel)
	conn, err := c.connection.Dialer.Dial(ctx, address, dial.Options{})
	fenced := stop()
	switch {
	case err == nil:
		return &brokerConn{Conn: conn, c: c, address: address}, nil
	case fenced:
		return nil, fencedBrokerError{address}
	case slices.Contains(c.cfg.Servers, address):
		return nil, err
	}
	return nil, fmt.Errorf("%w; %s", err, advice)
}

// brokerConn is a connection that records whether its broker responds, and whose first Read ends if that
// broker is fenced. franz-go reads only while it awaits a response.
type brokerConn struct {
	net.Conn
	c         *Client
	address   string
	responded bool // only Read uses it
}

func (b *brokerConn) Read(p []byte) (n int, err error) {
	b.c.silences.await(b.address)
	if b.responded {
		n, err = b.Conn.Read(p)
	} else {
		n, err = b.readUnlessFenced(p)
	}
	if n > 0 {
		b.responded = true
		b.c.silences.end(b.address)
	}
	return n, err
}

func (b *brokerConn) readUnlessFenced(p []byte) (int, error) {
	stop := b.c.watchFencing(b.address, func() { _ = b.Close() })
	n, err := b.Conn.Read(p)
	if fenced := stop(); fenced {
		return 0, fencedBrokerError{b.address}
	}
	return n, err
}

// fencedBrokerError is the error of a connection whose broker was fenced before it responded.
type fencedBrokerError struct{ address string }

func (e fencedBrokerError) Error() string {
	return fmt.Sprintf("the broker at %s does not respond, and is fenced; check it with klamm cluster health", e.address)
}

// Temporary makes franz-go retry the request.
func (fencedBrokerError) Temporary() bool { return true }

// fencedBrokerRemoval is a hook that makes a franz-go client forget a fenced broker. Its retries would
// otherwise go to the same leader, coordinator or controller.
type fencedBrokerRemoval struct{ kgo *kgo.Client }

// OnNewClient implements kgo.HookNewClient.
func (r *fencedBrokerRemoval) OnNewClient(client *kgo.Client) { r.kgo = client }

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (r *fencedBrokerRemoval) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if _, fenced := errors.AsType[fencedBrokerError](err); fenced {
		r.kgo.ForceMetadataRefresh()
	}
}

// watchFencing calls interrupt once the broker at an address is fenced. The returned function ends the
// watch, and reports whether that has happened.
func (c *Client) watchFencing(address string, interrupt func()) (stop func() (fenced bool)) {
	ctx, cancel := context.WithCancel(context.Background())
	result := make(chan bool, 1)
	go func() {
		defer close(result)
		for wait.Sleep(ctx, fencingCheckInterval) {
			if c.isFenced(ctx, address) {
				c.fencings.Add(1)
				interrupt()
				result <- true
				return
			}
		}
	}()
	return func() bool {
		cancel()
		return <-result
	}
}

// isFenced asks the seed whether only fenced brokers have an address. Kafka lists such brokers from 4.0 on.
func (c *Client) isFenced(ctx context.Context, address string) bool {
	seed := c.seed.Load()
	if seed == nil || *seed == address {
		return false
	}
	conn, err := client.Dial(ctx, *seed, c.connection)
	if err != nil {
		return false
	}
	defer conn.Close()
	brokers, err := brokersFrom(ctx, conn)
	if err != nil {
		return false
	}
	brokers = slices.DeleteFunc(brokers, func(b Broker) bool { return b.Address != address })
	return len(brokers) > 0 && !slices.ContainsFunc(brokers, func(b Broker) bool { return !b.Fenced })
}

// repeatAfterFencing calls read, and again if it has failed while a broker was found to be fenced.
// franz-go does not retry the search for a coordinator.
func (c *Client) repeatAfterFencing(read func() error) error {
	before := c.fencings.Load()
	err := read()
	if err != nil && c.fencings.Load() != before {
		return read()
	}
	return err
}
