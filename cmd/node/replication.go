package node

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/broker/replica/fetcher"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
	"github.com/klamm/klamm/quota"
)

// leaderSilence is for how long a leader's host may not be heard of. A follower that
// waits longer than a cut lasts leaves the ISR, or holds up all acks=all writes.
const leaderSilence = 4 * time.Second

// newPuller pulls from the other brokers what is followed here.
func (h *brokerHalf) newPuller() *fetcher.Pool {
	cfg := h.n.cfg
	connect := h.n.connector(cfg.Listeners.InterBroker, client.Config{
		ClientID: fmt.Sprintf("broker-%d-fetcher", cfg.Node.ID), Serial: true, Silence: leaderSilence,
		StallTimeout:  cfg.Replicas.FetchWait + cfg.Replicas.SocketTimeout,
		ReceiveBuffer: int(cfg.Replicas.ReceiveBuffer),
		// A leader sends its first batch whole, and no setting of this broker limits the
		// size of a batch that another one accepted in the past.
		MaxFrame: math.MaxInt32,
	})
	return fetcher.New(fetcher.Config{
		Node:  cfg.Node.ID,
		Epoch: h.broker.Epoch,
		Addr:  h.peer,
		DialBroker: func(ctx context.Context, id protocol.NodeID, addr string) (fetcher.Conn, error) {
			conn, err := connect(ctx, id, addr)
			if err != nil {
				return nil, err // a nil *client.Conn must not become a Conn
			}
			return conn, nil
		},
		PerSource:      cfg.Replicas.Fetchers,
		MaxWait:        max(cfg.Replicas.FetchWait, 1),
		MinBytes:       cmp.Or(cfg.Replicas.FetchMinBytes, -1), // zero would select the default
		MaxBytes:       max(cfg.Replicas.ResponseBytes, 1),
		PartitionBytes: max(cfg.Replicas.FetchBytes, 1),
		Backoff:        max(cfg.Replicas.FetchBackoff, 1),
		Throttle:       h.throttles.follower,
	}, h.n.log)
}

// throttles are the rates that replication is held to (KIP-73): what is sent from
// here, what is fetched, and what moves between log directories.
type throttles struct{ leader, follower, moves *quota.Rate }

func newThrottles(cfg config.Replicas) throttles {
	return throttles{
		leader:   quota.NewRate(cfg.QuotaWindows, cfg.QuotaWindow),
		follower: quota.NewRate(cfg.QuotaWindows, cfg.QuotaWindow),
		moves:    quota.NewRate(cfg.MoveWindows, cfg.MoveWindow),
	}
}

func (t throttles) set(d config.Dynamic) {
	t.leader.Set(d.LeaderRate)
	t.follower.Set(d.FollowerRate)
	t.moves.Set(d.MoveRate)
}

// peer is where a broker listens for brokers. It is looked for in the newest
// image: who is to be fetched from is asked for while that is being acted on.
func (h *brokerHalf) peer(id protocol.NodeID) (string, bool) {
	b, ok := h.meta.replayer.Image().Broker(id)
	if !ok {
		return "", false
	}
	for _, e := range b.Endpoints {
		if e.Name == h.n.cfg.Listeners.InterBroker {
			return e.Address(), true
		}
	}
	return "", false
}

// peerDialer connects to other brokers by their IDs. The role is part of the client ID.
func (h *brokerHalf) peerDialer(role string, cfg client.Config) func(context.Context, protocol.NodeID) (*client.Conn, error) {
	cfg.ClientID = fmt.Sprintf("broker-%d-%s", h.n.cfg.Node.ID, role)
	connect := h.n.connector(h.n.cfg.Listeners.InterBroker, cfg)
	return func(ctx context.Context, id protocol.NodeID) (*client.Conn, error) {
		addr, ok := h.peer(id)
		if !ok {
			return nil, protocol.ErrBrokerNotAvailable
		}
		return connect(ctx, id, addr)
	}
}

// peerRequests sends occasional requests to other brokers, each on its own connection.
func (h *brokerHalf) peerRequests(role string) func(context.Context, protocol.NodeID, kmsg.Request) (kmsg.Response, error) {
	dial := h.peerDialer(role, client.Config{MaxFrame: math.MaxInt32})
	return func(ctx context.Context, id protocol.NodeID, req kmsg.Request) (kmsg.Response, error) {
		conn, err := dial(ctx, id)
		if err != nil {
			return nil, err
		}
		defer conn.Close()
		return conn.Request(ctx, req)
	}
}

// inSync is what the in-sync sets of the partitions led here go by.
func (h *brokerHalf) inSync() replica.ISRConfig {
	return replica.ISRConfig{Controller: h.requests, Epoch: h.broker.Epoch, MaxLag: h.n.cfg.Replicas.LagTime}
}
