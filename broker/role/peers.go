package role

import (
	"cmp"
	"context"
	"math"
	"time"

	"github.com/klamm/klamm/broker/internal/balancer"
	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/broker/replica/fetcher"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
	"github.com/klamm/klamm/quota"
)

// leaderSilence is how long a fetcher tolerates silence from a leader's host. A follower that keeps
// waiting after a network partition has ended leaves the ISR, or delays all acks=all writes.
const leaderSilence = 4 * time.Second

// newFetchers returns the replica fetchers of this broker.
func (s *services) newFetchers() *fetcher.Pool {
	cfg := s.Config
	connect := s.Peers(client.Config{
		ClientID: s.BrokerClientID() + "-fetcher", Serial: true, Silence: leaderSilence,
		StallTimeout:  cfg.Replicas.FetchWait + cfg.Replicas.SocketTimeout,
		ReceiveBuffer: int(cfg.Replicas.ReceiveBuffer),
		// A leader sends its first batch whole, and no setting of this broker limits the
		// size of a batch that another one accepted in the past.
		MaxFrame: math.MaxInt32,
	})
	return fetcher.New(fetcher.Config{
		Node:  cfg.Node.ID,
		Epoch: s.broker.Epoch,
		Addr:  s.peerAddress,
		DialBroker: func(ctx context.Context, id protocol.NodeID, addr string) (fetcher.Conn, error) {
			return connect(ctx, id, addr)
		},
		PerSource:          cfg.Replicas.Fetchers,
		MaxWait:            max(cfg.Replicas.FetchWait, 1),
		MinBytes:           cmp.Or(cfg.Replicas.FetchMinBytes, -1), // zero would select the default
		MaxBytes:           max(cfg.Replicas.ResponseBytes, 1),
		PartitionBytes:     max(cfg.Replicas.FetchBytes, 1),
		PartitionBytesGrow: cfg.Replicas.FetchBytesGrow,
		Backoff:            max(cfg.Replicas.FetchBackoff, 1),
		Throttle:           s.throttles.follower,
	}, s.Log)
}

// throttles limit replication (KIP-73): what leaders send, what followers fetch, and what moves
// between log directories.
type throttles struct {
	leader, follower, moves *quota.Rate
	// These are the configured rates. Only the goroutine that applies the metadata uses them.
	operator  balancer.Rates
	automatic int64
}

func newThrottles(cfg config.Replicas) throttles {
	return throttles{
		leader:   quota.NewRate(cfg.QuotaWindows, cfg.QuotaWindow),
		follower: quota.NewRate(cfg.QuotaWindows, cfg.QuotaWindow),
		moves:    quota.NewRate(cfg.MoveWindows, cfg.MoveWindow),
	}
}

// configure notes the configured rates. automatic is quota.Unlimited unless the balancer is moving replicas.
func (t *throttles) configure(d config.Dynamic, automatic int64) {
	t.operator, t.automatic = balancer.Rates{Leader: d.LeaderRate, Follower: d.FollowerRate}, automatic
	t.moves.Set(d.MoveRate)
}

// apply sets the rates for an image. Automatic moves and an operator's share a throttle, so that neither limit is exceeded.
func (t *throttles) apply(img *metadata.Image, node protocol.NodeID) {
	rates := t.operator
	if t.automatic != quota.Unlimited {
		rates = rates.SharedWith(t.automatic, img, node)
	}
	t.leader.Set(rates.Leader)
	t.follower.Set(rates.Follower)
}

// peerAddress returns a broker's inter-broker address. It uses the newest image, because fetchers
// need the address while the broker is still applying that image.
func (r *role) peerAddress(id protocol.NodeID) (string, bool) {
	b, ok := r.Metadata.Replayer.Image().Broker(id)
	if !ok {
		return "", false
	}
	for _, e := range b.Endpoints {
		if e.Name == r.Config.Listeners.InterBroker {
			return e.Address(), true
		}
	}
	return "", false
}

// peerDialer connects to other brokers by their IDs. The purpose is part of the client ID.
func (r *role) peerDialer(purpose string, cfg client.Config) peer.Dial {
	cfg.ClientID = r.BrokerClientID() + "-" + purpose
	connect := r.Peers(cfg)
	return func(ctx context.Context, id protocol.NodeID) (peer.Conn, error) {
		addr, ok := r.peerAddress(id)
		if !ok {
			return nil, protocol.ErrBrokerNotAvailable
		}
		return connect(ctx, id, addr)
	}
}
