package host

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/controllerclient"
	"github.com/klamm/klamm/internal/base/dial"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

// NewDialer returns a plain TCP dialer with this node's timeouts. Every outgoing connection
// of the node is opened by one.
func (n *Node) NewDialer() *dial.Dialer {
	return &dial.Dialer{
		SetupTimeout:    n.Config.Network.ConnectTimeout,
		SetupTimeoutMax: n.Config.Network.ConnectTimeoutMax,
		Network:         n.Simulated.Network,
	}
}

// newPeerDialer is NewDialer for the nodes of this cluster, whose own connections come from the same hosts.
func (n *Node) newPeerDialer() *dial.Dialer {
	dialer := n.NewDialer()
	if n.Turns != nil {
		dialer.Connected = n.Turns.AddNodeHost
	}
	return dialer
}

// ControllerListener names the listener on which this node reaches controllers.
func (n *Node) ControllerListener() string { return n.Config.Listeners.ControllerNames[0] }

// secured returns base with the current TLS and login for the peers' listeners of that name.
func (n *Node) secured(listener string, base client.Config) func() client.Config {
	base.Dialer = n.newPeerDialer()
	base.Dialer.TLS = n.Security.PeerTLS(listener)
	return func() client.Config {
		cfg := base
		cfg.SASL = n.Security.PeerLogin(listener)
		return cfg
	}
}

// Conn is a Kafka connection to another node; *client.Conn is one.
type Conn interface {
	Request(context.Context, kmsg.Request) (kmsg.Response, error)
	Version(kmsg.Request) (int16, error)
	Done() <-chan struct{}
	Close() error
}

// Connect connects to the node of this cluster with the given id, and fails with
// client.ErrWrongPeer if addr leads elsewhere. With NoNode it accepts any peer.
type Connect func(ctx context.Context, id protocol.NodeID, addr string) (Conn, error)

// Connector returns the function with which a component opens Kafka connections to the
// peers' listeners of that name. If certificateHost is set and returns a name, the peer's
// certificate must have that name in place of the host in addr.
func (n *Node) Connector(listener string, base client.Config, certificateHost func(id protocol.NodeID, addr string) string) Connect {
	current := n.secured(listener, base)
	return func(ctx context.Context, id protocol.NodeID, addr string) (Conn, error) {
		cfg := current()
		if id != protocol.NoNode {
			cfg.Peer = &client.Peer{ClusterID: n.ClusterID, NodeID: id}
		}
		if handshake := cfg.Dialer.TLS; handshake != nil && certificateHost != nil {
			if host := certificateHost(id, addr); host != "" {
				cfg.Dialer = n.newPeerDialer()
				cfg.Dialer.TLS = func(ctx context.Context, conn net.Conn, _ string) (*tls.Conn, error) {
					return handshake(ctx, conn, host)
				}
			}
		}
		conn, err := client.Dial(ctx, addr, cfg)
		if err != nil {
			n.reportRefusal(ctx, listener, addr, err)
			return nil, err // a nil *client.Conn must not become a Conn
		}
		return conn, nil
	}
}

// StreamDialer returns the function that opens Raft streams.
func (n *Node) StreamDialer(base client.Config) func(context.Context, string) (net.Conn, error) {
	current := n.secured(n.ControllerListener(), base)
	return func(ctx context.Context, addr string) (net.Conn, error) {
		conn, err := client.DialStream(ctx, addr, current())
		n.reportRefusal(ctx, n.ControllerListener(), addr, err)
		return conn, err
	}
}

// ControllerClient returns a client of the active controller. The caller closes it.
func (n *Node) ControllerClient(q Quorum) *controllerclient.Client {
	return controllerclient.New(n.ControllerClientConfig(q), n.Log)
}

// ControllerClientConfig returns the settings of a ControllerClient.
func (n *Node) ControllerClientConfig(q Quorum) controllerclient.Config {
	connect := q.Connector(client.Config{ClientID: n.BrokerClientID()})
	return controllerclient.Config{
		Address: q.Address,
		Leader:  q.Leader,
		Known:   q.Controllers,
		DialNode: func(ctx context.Context, id protocol.NodeID, addr string) (controllerclient.Conn, error) {
			return connect(ctx, id, addr)
		},
		AttemptTimeout: n.Config.Broker.ControllerSocketTimeout,
	}
}

// BrokerClientID is the client ID of this node's requests to controllers. Those to brokers add a suffix.
func (n *Node) BrokerClientID() string { return fmt.Sprintf("broker-%d", n.Config.Node.ID) }

// DescribeControllers returns a DescribeCluster request for a controller listener.
func DescribeControllers() *kmsg.DescribeClusterRequest {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.EndpointType = 2 // controllers
	return req
}

// reportRefusal logs a failed authentication. The callers retry it quietly, like any other
// failure to connect, but this one needs an operator.
func (n *Node) reportRefusal(ctx context.Context, listener, addr string, err error) {
	if ctx.Err() == nil && client.IsAuthenticationFailure(err) {
		n.RequestLog.Warn().Err(err).Str("listener", listener).Str("endpoint", addr).Msg("cannot authenticate with a peer")
		n.Security.PeerRefused(listener)
	}
}
