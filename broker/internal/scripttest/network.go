package scripttest

import (
	"cmp"
	"context"
	"slices"
	"syscall"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/protocol"
)

// Peer is a broker that receives a request.
type Peer struct {
	ID protocol.NodeID
	// Mode is set by the command peer. The network handles "down", "hang", and "old", which is a
	// broker that serves none of the APIs. The test's peer handles "ok", "omit", which leaves the
	// entries out of the response, and the name of an error code.
	Mode string
}

// Code returns the error code that the mode names, or protocol.None.
func (p Peer) Code() protocol.Error {
	const maxCode = 200
	for code := range protocol.Error(maxCode) {
		if code.Error() == p.Mode {
			return code
		}
	}
	return protocol.None
}

func (c *Cluster) setMode(cmd Command, p Peer) {
	if p.Code() == protocol.None && !slices.Contains([]string{"ok", "down", "hang", "old", "omit"}, p.Mode) {
		cmd.Fatalf(cmd.T, "%q is neither a mode nor an error code", p.Mode)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.peers[p.ID] = p.Mode
}

// Dial returns a dialer whose requests go to serve. It also calls serve for a peer that hangs, so
// that the request takes effect although its response never arrives.
func (c *Cluster) Dial(serve func(context.Context, Peer, kmsg.Request) kmsg.Response) peer.Dial {
	return func(_ context.Context, broker protocol.NodeID) (peer.Conn, error) {
		conn := &conn{c, broker, serve}
		_, err := conn.reach()
		return conn, err
	}
}

type conn struct {
	c      *Cluster
	broker protocol.NodeID
	serve  func(context.Context, Peer, kmsg.Request) kmsg.Response
}

func (n *conn) reach() (Peer, error) {
	n.c.mu.Lock()
	p := Peer{n.broker, cmp.Or(n.c.peers[n.broker], "ok")}
	n.c.mu.Unlock()
	if p.Mode == "down" {
		n.c.Event("", "to %d: connection refused", n.broker)
		return p, syscall.ECONNREFUSED
	}
	return p, nil
}

func (n *conn) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	p, err := n.reach()
	if err != nil {
		return nil, err
	}
	resp := n.serve(ctx, p, req)
	if p.Mode == "hang" {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return resp, nil
}

func (n *conn) Version(req kmsg.Request) (int16, error) {
	if p, _ := n.reach(); p.Mode == "old" {
		return 0, protocol.ErrUnsupportedVersion
	}
	return req.MaxVersion(), nil
}

func (*conn) Close() error { return nil }
