package api

import (
	"context"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/controllerclient"
	"github.com/klamm/klamm/internal/base/saturate"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// minForward is the controller's minimum time to respond. A client with a zero or negative timeout
// still expects a result.
const minForward = time.Second

// forward sends a request to the controller, and waits for the response for up to the client's
// timeout. If the done callback is not nil and the timeout is positive, the callback gets the
// response before the client does. The callback's context ends with the timeout.
func (a *Admin) forward(req *server.Request, timeout time.Duration, done func(ctx context.Context, resp kmsg.Response)) server.Answer {
	wrapped := controllerclient.Wrap(req.Body, origin(req))
	deadline := req.Received.Add(max(timeout, minForward))
	return server.Answer{Wait: func(conn context.Context) server.Answer {
		ctx, cancel := context.WithDeadline(conn, deadline)
		defer cancel()
		resp, err := a.Forward.Forward(ctx, wrapped)
		if err != nil {
			if conn.Err() != nil {
				// The node is shutting down. The outcome is unknown, and no error code expresses
				// that.
				return server.Answer{Close: fmt.Errorf("%s was forwarded: %w", kmsg.NameForKey(req.Key), conn.Err())}
			}
			if ctx.Err() == nil || protocol.CodeOf(err) == protocol.ErrUnknownServerError {
				a.Log.Error().Err(err).Str("api", kmsg.NameForKey(req.Key)).Msg("failed to forward the request to the controller")
			}
			return server.Answer{Response: refuseRequest(req.Body, err)}
		}
		if done != nil && timeout > 0 {
			done(ctx, resp)
		} else {
			a.applyReceived(ctx)
		}
		return server.Answer{Response: resp}
	}}
}

// applyReceived waits briefly until this broker has applied the metadata that has reached its node.
// If the node is also the active controller, as in a single-node cluster, the client then sees its
// change in its next request. The change stays committed even if the wait times out.
func (a *Admin) applyReceived(ctx context.Context) {
	if a.ApplyReceived == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	if err := a.ApplyReceived(ctx); err != nil {
		a.Log.Debug().Err(err).Msg("responding to a forwarded request before its change is applied")
	}
}

// forwardAsIs handles an API that the controller alone checks, and that has no timeout.
func (a *Admin) forwardAsIs(_ context.Context, req *server.Request) server.Answer {
	return a.forward(req, a.RequestTimeout, nil)
}

// forwardTimed is forwardAsIs for the APIs whose requests have a timeout.
func (a *Admin) forwardTimed(_ context.Context, req *server.Request) server.Answer {
	timeout := saturate.Millis(req.Body.(kmsg.TimeoutRequest).Timeout())
	return a.forward(req, timeout, nil)
}

// forwardAndAwait is forwardAsIs for a change that the client's next request may depend on.
func (a *Admin) forwardAndAwait(_ context.Context, req *server.Request) server.Answer {
	return a.forward(req, a.RequestTimeout, a.awaitChange)
}

// awaitChange waits briefly until this broker has applied what the controller has just committed.
// The change stands even if that takes longer.
func (a *Admin) awaitChange(ctx context.Context, _ kmsg.Response) { a.catchUp(ctx) }

func (a *Admin) catchUp(ctx context.Context) {
	if a.CatchUp == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	if err := a.CatchUp(ctx); err != nil {
		a.Log.Debug().Err(err).Msg("failed to catch up with the controller; responding from local metadata")
	}
}

// origin identifies a request's sender, so that the controller can authorize and log it.
func origin(req *server.Request) controllerclient.Origin {
	kind, name, _ := strings.Cut(req.Conn.Principal, ":")
	return controllerclient.Origin{
		ClientID: req.ClientID, CorrelationID: req.CorrelationID,
		PrincipalType: kind, PrincipalName: name, TokenAuthenticated: req.Conn.TokenAuthenticated, Host: hostBytes(req.Conn.RemoteAddr),
	}
}

// hostBytes encodes an address like InetAddress.getAddress, which uses 4 bytes for IPv4.
func hostBytes(addr net.Addr) []byte {
	tcp, ok := addr.(*net.TCPAddr)
	if !ok {
		return net.IPv4zero.To4()
	}
	if four := tcp.IP.To4(); four != nil {
		return four
	}
	return tcp.IP.To16()
}
