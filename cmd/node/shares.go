package node

import (
	"context"

	"github.com/klamm/klamm/broker"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

// newShares must be called after the broker is made.
func (h *brokerHalf) newShares() *broker.Shares {
	dial := h.peerDialer("share", client.Config{Serial: true})
	return h.broker.NewShares(broker.SharesConfig{
		Share:             h.n.cfg.Share,
		Static:            h.configs.static,
		MemoryBytes:       h.n.budget.ShareBytes,
		SessionPartitions: h.n.budget.SessionPartitions,
		PartitionBytes:    h.n.budget.SharePartitionBytes,
		Replicas:          func() *replica.Manager { return h.replicas },
		Topics:            h.autoCreate,
		Dial: func(ctx context.Context, id protocol.NodeID) (broker.PeerConn, error) {
			return dial(ctx, id)
		},
	})
}
