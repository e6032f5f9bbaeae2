package node

import (
	"context"

	"github.com/klamm/klamm/internal/dial"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

// newDialer returns a dialer with this node's settings. Every outgoing connection of
// the node is opened by one.
func (n *node) newDialer() *dial.Dialer {
	return &dial.Dialer{SetupTimeout: n.cfg.Network.ConnectTimeout, SetupTimeoutMax: n.cfg.Network.ConnectTimeoutMax}
}

// connectFunc connects to the node of this cluster with the given id, and fails with
// client.ErrWrongPeer if addr leads elsewhere. With NoNode it accepts any peer.
type connectFunc func(ctx context.Context, id protocol.NodeID, addr string) (*client.Conn, error)

// connector returns the function with which a component opens Kafka connections.
func (n *node) connector(base client.Config) connectFunc {
	base.Dialer = n.newDialer()
	return func(ctx context.Context, id protocol.NodeID, addr string) (*client.Conn, error) {
		cfg := base
		if id != protocol.NoNode {
			cfg.Peer = &client.Peer{ClusterID: n.cluster, NodeID: id}
		}
		return client.Dial(ctx, addr, cfg)
	}
}
