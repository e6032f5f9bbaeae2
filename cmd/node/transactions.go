package node

import (
	"context"
	"fmt"

	"github.com/klamm/klamm/broker"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

// newTransactions must be called after the broker and the group coordinator are made.
func (h *brokerHalf) newTransactions() *broker.Transactions {
	cfg := h.n.cfg
	connect := h.n.connector(cfg.Listeners.InterBroker, client.Config{
		ClientID: fmt.Sprintf("broker-%d-transactions", cfg.Node.ID), Serial: true,
	})
	t := h.broker.NewTransactions(broker.TransactionsConfig{
		Transactions:      cfg.Transactions,
		OffsetsPartitions: cfg.Groups.OffsetsPartitions,
		MemoryBytes:       h.n.budget.TransactionBytes,
		Replicas:          func() *replica.Manager { return h.replicas },
		Groups:            h.groups,
		InternalTopics:    h.autoCreate,
		Dial: func(ctx context.Context, id protocol.NodeID) (broker.PeerConn, error) {
			addr, ok := h.peer(id)
			if !ok {
				return nil, protocol.ErrBrokerNotAvailable
			}
			return connect(ctx, id, addr)
		},
	})
	t.SetVerification(h.configs.dynamic(h.broker.Image()).VerifyTransactions)
	return t
}
