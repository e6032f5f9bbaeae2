package peer

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

// requestTimeout bounds a request, including the connection that it may have to open.
const requestTimeout = 5 * time.Second

// Dial connects to a broker's inter-broker listener.
type Dial func(ctx context.Context, broker protocol.NodeID) (*client.Conn, error)

// Link is a connection to one broker, for one goroutine. It opens with the first request,
// and again after a failure.
type Link struct {
	Broker protocol.NodeID
	Dial   Dial
	conn   *client.Conn
}

// Request sends req in the newest common version. The request must be safe to repeat. The
// error is protocol.ErrUnsupportedVersion if the broker does not serve it.
func Request[R kmsg.Response](ctx context.Context, l *Link, req kmsg.Request) (R, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	reused := l.conn != nil
	resp, err := l.request(ctx, req)
	if err != nil && reused && ctx.Err() == nil {
		resp, err = l.request(ctx, req) // the broker may have restarted since the last request
	}
	if err != nil {
		var none R
		return none, fmt.Errorf("%s to broker %d: %w", kmsg.NameForKey(req.Key()), l.Broker, err)
	}
	return resp.(R), nil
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

func (l *Link) open(ctx context.Context) (err error) {
	if l.conn == nil {
		l.conn, err = l.Dial(ctx, l.Broker)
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
