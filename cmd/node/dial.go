package node

import (
	"context"
	"crypto/tls"
	"net"

	"github.com/klamm/klamm/cmd/internal/security"
	"github.com/klamm/klamm/internal/base/dial"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

// newDialer returns a plain TCP dialer with this node's timeouts. Every outgoing connection
// of the node is opened by one.
func (n *node) newDialer() *dial.Dialer {
	return &dial.Dialer{SetupTimeout: n.cfg.Network.ConnectTimeout, SetupTimeoutMax: n.cfg.Network.ConnectTimeoutMax}
}

// controllerListener names the listener on which this node reaches controllers.
func (n *node) controllerListener() string { return n.cfg.Listeners.ControllerNames[0] }

// secured returns base with the current TLS and login for the peers' listeners of that name.
func (n *node) secured(listener string, base client.Config) func() client.Config {
	base.Dialer = n.newDialer()
	base.Dialer.TLS = n.security.PeerTLS(listener)
	return func() client.Config {
		cfg := base
		cfg.SASL = n.security.PeerLogin(listener)
		return cfg
	}
}

// connectFunc connects to the node of this cluster with the given id, and fails with
// client.ErrWrongPeer if addr leads elsewhere. With NoNode it accepts any peer.
type connectFunc func(ctx context.Context, id protocol.NodeID, addr string) (*client.Conn, error)

// connector returns the function with which a component opens Kafka connections to the
// peers' listeners of that name.
func (n *node) connector(listener string, base client.Config) connectFunc {
	current := n.secured(listener, base)
	return func(ctx context.Context, id protocol.NodeID, addr string) (*client.Conn, error) {
		cfg := current()
		if id != protocol.NoNode {
			cfg.Peer = &client.Peer{ClusterID: n.cluster, NodeID: id}
		}
		if q := n.gauges.quorum.Load(); q != nil && id == q.own.ID && addr == q.local && cfg.Dialer.TLS != nil {
			cfg.Dialer = n.dialerVerifying(cfg.Dialer.TLS, q.ownHost())
		}
		conn, err := client.Dial(ctx, addr, cfg)
		n.reportRefusal(ctx, listener, addr, err)
		return conn, err
	}
}

// dialerVerifying returns a dialer that expects a certificate for host at any address.
func (n *node) dialerVerifying(handshake security.Handshake, host string) *dial.Dialer {
	d := n.newDialer()
	d.TLS = func(ctx context.Context, conn net.Conn, _ string) (*tls.Conn, error) {
		return handshake(ctx, conn, host)
	}
	return d
}

// ownHost is the name under which other nodes reach this controller, and so the name in its
// certificate. The node itself connects to the bound address, which may be a wildcard.
func (q *quorum) ownHost() string {
	if host, _, ok := q.endpoint(q.own.ID); ok {
		return host
	}
	return q.advertised[0].Host
}

// raftDialer returns the function that opens Raft streams.
func (n *node) raftDialer() func(context.Context, string) (net.Conn, error) {
	current := n.secured(n.controllerListener(), client.Config{ClientID: n.raftClientID()})
	return func(ctx context.Context, addr string) (net.Conn, error) {
		conn, err := client.DialStream(ctx, addr, current())
		n.reportRefusal(ctx, n.controllerListener(), addr, err)
		return conn, err
	}
}

// reportRefusal logs a failed authentication. The callers retry it quietly, like any other
// failure to connect, but this one needs an operator.
func (n *node) reportRefusal(ctx context.Context, listener, addr string, err error) {
	if ctx.Err() == nil && client.IsAuthenticationFailure(err) {
		n.asked.Warn().Err(err).Str("listener", listener).Str("endpoint", addr).Msg("cannot authenticate with a peer")
		n.security.PeerRefused(listener)
	}
}
