package peer

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/klamm/klamm/protocol"
)

// requestTimeout bounds a request, including the connection that it may have to open.
const requestTimeout = 5 * time.Second

// Conn is a connection to a broker that takes concurrent requests; *client.Conn is one.
type Conn interface {
	Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error)
	Version(req kmsg.Request) (int16, error)
	Close() error
}

// Controller sends a request to the active controller; *controllerclient.Client is one.
type Controller interface {
	Do(ctx context.Context, req kmsg.Request) (kmsg.Response, error)
}

// Dial connects to a broker's inter-broker listener.
type Dial func(ctx context.Context, broker protocol.NodeID) (Conn, error)

// Request sends one request on a connection of its own. Only ctx bounds it.
func (d Dial) Request(ctx context.Context, broker protocol.NodeID, req kmsg.Request) (kmsg.Response, error) {
	l := Link{Broker: broker, Dial: d}
	defer l.Close()
	return l.request(ctx, req)
}

// Link is a connection to one broker, for one goroutine. It opens with the first request,
// and again after a failure.
type Link struct {
	Broker protocol.NodeID
	Dial   Dial
	conn   Conn
}

// Request sends req in the newest common version. After an error it may still take effect.
func Request[R kmsg.Response](ctx context.Context, l *Link, req kmsg.Request) (R, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	resp, err := l.request(ctx, req)
	if err != nil {
		var none R
		return none, l.failure(req, err)
	}
	return resp.(R), nil
}

// Pipeline sends requests in any order, without waiting for the responses in between. If one fails, its
// response and possibly others are nil.
func (l *Link) Pipeline(ctx context.Context, requests []kmsg.Request) ([]kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	responses := make([]kmsg.Response, len(requests))
	if err := l.open(ctx); err != nil {
		return responses, l.failure(requests[0], err)
	}
	var sending errgroup.Group
	for i, req := range requests {
		sending.Go(func() error {
			resp, err := l.conn.Request(ctx, req)
			if err != nil {
				return l.failure(req, err)
			}
			responses[i] = resp
			return nil
		})
	}
	err := sending.Wait()
	if err != nil {
		l.Close()
	}
	return responses, err
}

func (l *Link) failure(req kmsg.Request, cause error) error {
	return fmt.Errorf("%s to broker %d: %w", kmsg.NameForKey(req.Key()), l.Broker, cause)
}

func (l *Link) request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if err := l.open(ctx); err != nil {
		return nil, err
	}
	resp, err := l.conn.Request(ctx, req)
	if err != nil {
		l.Close()
	}
	return resp, err
}

func (l *Link) open(ctx context.Context) error {
	if l.conn != nil {
		return nil
	}
	conn, err := l.Dial(ctx, l.Broker)
	if err == nil {
		l.conn = conn
	}
	return err
}

// Serves reports whether the broker serves some version of req.
func (l *Link) Serves(ctx context.Context, req kmsg.Request) (bool, error) {
	if err := l.open(ctx); err != nil {
		return false, err
	}
	_, err := l.conn.Version(req)
	return !errors.Is(err, protocol.ErrUnsupportedVersion), nil
}

// Close closes the connection, if there is one.
func (l *Link) Close() {
	if l.conn != nil {
		_ = l.conn.Close()
		l.conn = nil
	}
}

// ErrorOf returns the error of a response's code and message.
func ErrorOf(code int16, message *string) error {
	switch {
	case code == 0:
		return nil
	case message == nil:
		return protocol.Error(code)
	}
	return protocol.Errorf(protocol.Error(code), "%s", *message)
}
