package node

import (
	"context"
	"fmt"

	"github.com/klamm/klamm/broker/controllerclient"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

// controllers is where the active controller is: a quorum that this node belongs
// to, or what it follows.
type controllers interface {
	// Leader is NoNode where it is not known; the channel is closed at its next
	// change.
	Leader() (protocol.NodeID, <-chan struct{})
	Address(protocol.NodeID) (string, bool)
	// Controllers are those that may lead though Leader does not say so.
	Controllers() []protocol.NodeID
}

func (n *node) controllerClient(c controllers) *controllerclient.Client {
	connect := n.connector(n.controllerListener(), client.Config{ClientID: fmt.Sprintf("broker-%d", n.cfg.Node.ID)})
	return controllerclient.New(controllerclient.Config{
		Address: c.Address,
		Leader:  c.Leader,
		Known:   c.Controllers,
		DialNode: func(ctx context.Context, id protocol.NodeID, addr string) (controllerclient.Conn, error) {
			conn, err := connect(ctx, id, addr)
			if err != nil {
				return nil, err // a nil *client.Conn must not become a Conn
			}
			return conn, nil
		},
		AttemptTimeout: n.cfg.Broker.ControllerSocketTimeout,
	}, n.log)
}
