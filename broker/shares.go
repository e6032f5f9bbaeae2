package broker

import (
	"cmp"
	"context"
	"math"
	"strconv"

	brokerapi "github.com/klamm/klamm/broker/api"
	"github.com/klamm/klamm/broker/controllerclient"
	"github.com/klamm/klamm/broker/internal/share"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// SharesConfig is what a broker needs for share groups.
type SharesConfig struct {
	config.Share
	// Static are the keys of server.properties.
	Static config.Lookup
	// MemoryBytes limits the state of the share coordinator, and SessionPartitions the
	// partitions of all share sessions together.
	MemoryBytes       int64
	SessionPartitions int
	// PartitionBytes limits the share partitions that the broker leads. Default: no limit.
	PartitionBytes int64
	// Tasks, if set, gets the failures of background work.
	Tasks *failure.Board
	// Replicas is first called after Config.Load.
	Replicas func() *replica.Manager
	// Topics creates __share_group_state and dead-letter topics. It must not run yet.
	Topics *brokerapi.AutoCreate
	// Dial connects to a broker's inter-broker listener.
	Dial func(ctx context.Context, broker protocol.NodeID) (PeerConn, error)
}

// Shares is a broker's part in share groups, as share coordinator and as partition leader.
type Shares struct {
	broker  *Broker
	service *share.Service
}

// ShareStats are the metrics of share groups.
type ShareStats share.Stats

// NewShares returns what APIConfig.Shares needs. Its Run belongs to Config.Background, and its
// Apply to Config.Replicas.
func (b *Broker) NewShares(cfg SharesConfig) *Shares {
	cfg.Topics.Internal(protocol.ShareGroupStateTopic, brokerapi.InternalTopic{
		Partitions: cfg.Partitions, Replicas: cfg.Share.Replicas,
		Configs: map[string]string{
			"cleanup.policy":      "delete",
			"compression.type":    "producer",
			"min.insync.replicas": strconv.Itoa(int(cfg.MinISR)),
			"retention.ms":        "-1",
			"segment.bytes":       strconv.Itoa(int(cfg.SegmentBytes)),
		},
	})
	return &Shares{b, share.New(share.Config{
		Share: cfg.Share, Node: b.cfg.NodeID, Static: cfg.Static, MemoryBytes: cfg.MemoryBytes, SessionPartitions: cfg.SessionPartitions,
		PartitionBytes: cmp.Or(cfg.PartitionBytes, math.MaxInt64),
		Replicas:       cfg.Replicas, Dial: cfg.Dial, Tasks: cfg.Tasks, CreateTopic: cfg.Topics.CreateNow,
		CreateStateTopic: func() {
			cfg.Topics.Add([]string{protocol.ShareGroupStateTopic}, controllerclient.Origin{Self: true})
		},
	}, b.baseLog)}
}

// Run does the background work until ctx ends.
func (s *Shares) Run(ctx context.Context) error { return s.service.Run(ctx) }

// Apply applies a metadata change, after the replicas have.
func (s *Shares) Apply(delta *metadata.Delta, img *metadata.Image) { s.service.Apply(delta, img) }

// Stats returns the current metrics.
func (s *Shares) Stats() ShareStats { return ShareStats(s.service.Stats()) }

// Handlers returns the handlers of the APIs that groups does not serve, which are also its
// ShareState. maxBytes and quota limit the responses of ShareFetch.
func (s *Shares) Handlers(groups *brokerapi.Groups, maxBytes int, quota brokerapi.FetchQuota) *brokerapi.Shares {
	return &brokerapi.Shares{Service: s.service, Image: s.broker.Image, Groups: groups, MaxBytes: maxBytes, Quota: quota}
}

// Memory returns how much of their limits the share coordinator and the share partitions use.
func (s *Shares) Memory() (state, partitions problem.Usage) { return s.service.Memory() }

// Service returns the implementation, for the broker's other services. Its methods are internal.
func (s *Shares) Service() *share.Service { return s.service }
