package node

import (
	"context"

	"github.com/klamm/klamm/broker"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

// newTransactions must be called after the broker and the group coordinator are made.
func (h *brokerHalf) newTransactions() *broker.Transactions {
	cfg := h.n.cfg
	dial := h.peerDialer("transactions", client.Config{Serial: true})
	t := h.broker.NewTransactions(broker.TransactionsConfig{
		Transactions:      cfg.Transactions,
		OffsetsPartitions: cfg.Groups.OffsetsPartitions,
		MemoryBytes:       h.n.budget.TransactionBytes,
		Replicas:          func() *replica.Manager { return h.replicas },
		Groups:            h.groups,
		InternalTopics:    h.autoCreate,
		Dial: func(ctx context.Context, id protocol.NodeID) (broker.PeerConn, error) {
			return dial(ctx, id)
		},
	})
	t.SetVerification(h.configs.dynamic(h.broker.Image()).VerifyTransactions)
	return t
}
