package repair

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
)

const (
	roundInterval = 500 * time.Millisecond
	// maxRepairs is how many logs are repaired at a time.
	maxRepairs = 4
	// maxBackoff limits the pause after a failed repair, which doubles each time.
	maxBackoff = 30 * time.Second
)

// Replica is an online replica on this broker, as one round sees it.
type Replica struct {
	protocol.TopicPartition
	TopicID    protocol.UUID
	Log        *storage.Log
	Assignment *metadata.Partition
	// Stalls is set if the replica cannot append, and acks=all could do without it.
	Stalls bool
	// HasBacklog is set if the replica leads, and every in-sync follower lacks records that it has acknowledged.
	HasBacklog bool
	// Moving is set once a directory move has reported its destination.
	Moving bool
	// HighWatermark returns the current high watermark, for which a repair may have to wait.
	HighWatermark func() int64
}

// Directory is the log directory that a replica reports to the controller.
type Directory struct {
	TopicID   protocol.UUID
	Partition int32
	ID        protocol.UUID
}

// Config configures a Service.
type Config struct {
	// Node is this broker.
	Node protocol.NodeID
	// Logs is the store of the replicas.
	Logs *storage.Store
	// Replicas returns the newest image, and the online replicas with their assignments in it.
	Replicas func() (*metadata.Image, []Replica)
	// Assign sends one AssignReplicasToDirs request, and does not retry.
	Assign     func(ctx context.Context, dirs []Directory)
	Controller peer.Controller
	Request    peer.RequestFunc
}

// Service repairs and withdraws the replicas of one broker. It is safe for concurrent use.
type Service struct {
	cfg     Config
	log     zerolog.Logger
	denials peer.Denials

	// unsettled is set while a replica may be withdrawn or without a leader.
	unsettled atomic.Bool
	// controllerElects is set while the active controller holds an election when a withdrawal ends.
	controllerElects    atomic.Bool
	withdrawn, repaired atomic.Int64
	running             atomic.Int32
	// claimed has a key for each *storage.Log that a round or Discard is repairing.
	claimed sync.Map
	leaders repairedLeaders

	// Only Run's goroutine uses these.
	spacePolled time.Time
	attempts    map[*storage.Log]*attempt
	repairs     sync.WaitGroup
}

// attempt is the last repair of a log. Its goroutine owns it while running is set.
type attempt struct {
	running atomic.Bool
	damage  []storage.DamagedRange
	peers   []protocol.NodeID
	backoff wait.Backoff
	retryAt time.Time
}

// New returns a service that does nothing until Run is called.
func New(cfg Config, log zerolog.Logger) *Service {
	return &Service{
		cfg: cfg, log: log, attempts: map[*storage.Log]*attempt{},
		leaders: repairedLeaders{epochs: map[protocol.TopicPartition]protocol.LeaderEpoch{}},
	}
}

// Stats returns how many replicas are withdrawn from elections, and how many damaged ranges have
// been repaired.
func (s *Service) Stats() (withdrawn, repaired int64) {
	return s.withdrawn.Load(), s.repaired.Load()
}

// Recheck makes the next round visit the replicas even if no log is damaged and no disk is full. Call
// it when an image shows a local replica as withdrawn, or its partition without a leader.
func (s *Service) Recheck() { s.unsettled.Store(true) }

// SetControllerElects says whether the active controller holds an election when a withdrawal ends.
// If it does not, the service requests one.
func (s *Service) SetControllerElects(elects bool) {
	if s.controllerElects.Swap(elects) && !elects {
		s.Recheck()
	}
}

// Run repairs damaged replicas, and keeps them and those on full disks from leading, until ctx ends.
func (s *Service) Run(ctx context.Context) error {
	defer s.repairs.Wait()
	for wait.Tick(ctx, roundInterval) {
		s.round(ctx)
	}
	return nil
}

// round decides on every replica once. It visits none on a healthy broker.
func (s *Service) round(ctx context.Context) {
	maps.DeleteFunc(s.attempts, func(log *storage.Log, a *attempt) bool {
		return !a.running.Load() && (log.Err() != nil || len(log.Damage()) == 0)
	})
	logs := s.cfg.Logs
	if !s.unsettled.Swap(false) && len(logs.DamagedLogs()) == 0 && !slices.ContainsFunc(logs.Dirs(), (*storage.Dir).Full) {
		return
	}
	img, replicas := s.cfg.Replicas()
	assessed := make([]assessment, len(replicas))
	for i, r := range replicas {
		assessed[i] = assessment{r, s.conditionOf(img, r)}
	}
	if img.Level().HasDirectories() {
		s.updateWithdrawals(ctx, img, assessed)
	}
	for _, r := range assessed {
		s.maybeRepair(ctx, img, r)
	}
}

// claim reserves a log for one repair. It reports false while another repair has it.
func (s *Service) claim(log *storage.Log) bool {
	_, taken := s.claimed.LoadOrStore(log, true)
	return !taken
}

// maybeRepair starts the repair of a damaged replica. New damage or another set of running peers
// ends its backoff.
func (s *Service) maybeRepair(ctx context.Context, img *metadata.Image, r assessment) {
	damage, a := r.Log.Damage(), s.attempts[r.Log]
	if len(damage) == 0 || s.running.Load() >= maxRepairs || (a != nil && a.running.Load()) {
		return
	}
	var peers []protocol.NodeID
	var sources []storage.Source
	for _, id := range slices.Concat(r.alternatives, r.Assignment.Replicas) {
		if b, ok := img.Broker(id); ok && !b.Fenced && id != s.cfg.Node && !slices.Contains(peers, id) {
			peers, sources = append(peers, id), append(sources, peerSource{r.Replica, id, s.cfg.Request})
		}
	}
	if a == nil || !slices.Equal(a.damage, damage) || !slices.Equal(a.peers, peers) {
		a = &attempt{damage: damage, peers: peers, backoff: wait.NewBackoff(roundInterval, maxBackoff)}
		s.attempts[r.Log] = a
	}
	if time.Now().Before(a.retryAt) || !s.claim(r.Log) {
		return
	}
	a.running.Store(true)
	s.running.Add(1)
	s.repairs.Go(func() {
		defer s.running.Add(-1)
		defer a.running.Store(false)
		defer s.claimed.Delete(r.Log)
		repaired, err := s.cfg.Logs.Repair(ctx, r.Log, sources)
		s.repaired.Add(int64(repaired))
		if repaired > 0 {
			s.noteRepair(r.TopicPartition)
		}
		a.retryAt = time.Now().Add(a.backoff.Next())
		switch {
		case err == nil, ctx.Err() != nil:
		case errors.Is(err, protocol.ErrOffsetMovedToTieredStorage):
			s.log.Info().Str("topic", r.Topic).Int32("partition", r.Partition).
				Msg("another replica has the damaged records only in remote storage; the segment is given up once the bucket has confirmed its copy")
		default:
			s.log.Error().Err(err).Str("topic", r.Topic).Int32("partition", r.Partition).
				Msg("cannot repair a damaged replica, retrying; see klamm manual docs/operate/runbook.md#damaged-records")
		}
	})
}
