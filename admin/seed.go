package admin

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/protocol"
)

// seedRotation is a hook that gives a franz-go client another seed when it cannot connect to its
// only one. The client then retries its request there.
type seedRotation struct {
	c    *Client
	kgo  *kgo.Client
	turn atomic.Uint32 // the position among the addresses
}

// OnNewClient implements kgo.HookNewClient.
func (r *seedRotation) OnNewClient(client *kgo.Client) { r.kgo = client }

// OnBrokerConnect implements kgo.HookBrokerConnect. Seeds have negative IDs.
func (r *seedRotation) OnBrokerConnect(b kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if err == nil || b.NodeID >= 0 || errors.Is(err, context.Canceled) {
		return
	}
	addresses := r.c.cfg.Servers
	if advertised := r.c.advertised.Load(); advertised != nil {
		addresses = slices.Concat(addresses, *advertised)
	}
	failed := protocol.JoinAddress(b.Host, b.Port)
	for range addresses {
		if next := addresses[r.turn.Add(1)%uint32(len(addresses))]; next != failed {
			_ = r.kgo.UpdateSeedBrokers(next) // an invalid address leaves the seed as it is
			return
		}
	}
}
