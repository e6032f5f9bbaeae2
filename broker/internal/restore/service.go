package restore

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
	"golang.org/x/sync/semaphore"

	"github.com/klamm/klamm/broker/internal/backup"
	"github.com/klamm/klamm/broker/internal/tier"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// Config configures a Service.
type Config struct {
	Node     protocol.NodeID
	Replicas *replica.Manager
	Tier     *tier.Service
	Backup   *backup.Service
	// Workers is how many partitions load at a time, and MemoryBytes limits their buffers.
	Workers     int
	MemoryBytes int64
	// Finish asks the controller to advance a topic to metadata.RestoreDone.
	Finish func(ctx context.Context, topic *metadata.Topic) error
}

const (
	// tick is how often the scheduler looks at the partitions during a restore.
	tick = 200 * time.Millisecond
	// retryPause follows a failed load.
	retryPause = time.Second
)

// Service loads the restored partitions that this broker leads.
type Service struct {
	cfg                    Config
	log                    zerolog.Logger
	loadsDue, finishingDue chan struct{} // size 1
	slots, memory          *semaphore.Weighted
	image                  atomic.Pointer[metadata.Image]

	reading *semaphore.Weighted // guards points
	points  map[string]*point.Point

	mu    sync.Mutex
	loads map[*replica.Partition]*load
}

// load is the restore of a partition in one leader epoch. Service.mu guards what changes.
type load struct {
	origin        metadata.Origin
	epoch         protocol.LeaderEpoch
	running, done bool
	retryAt       time.Time
	failure       tier.Failure
	gaps          []point.Gap
}

// New returns a service that does nothing until it runs.
func New(cfg Config, log zerolog.Logger) *Service {
	return &Service{
		cfg: cfg, log: log.With().Str("component", "restore").Logger(), loadsDue: make(chan struct{}, 1), finishingDue: make(chan struct{}, 1),
		slots: semaphore.NewWeighted(int64(cfg.Workers)), memory: semaphore.NewWeighted(cfg.MemoryBytes), reading: semaphore.NewWeighted(1),
		points: make(map[string]*point.Point), loads: make(map[*replica.Partition]*load),
	}
}

// Apply takes a metadata change, after the replicas have.
func (s *Service) Apply(delta *metadata.Delta, img *metadata.Image) {
	s.image.Store(img)
	for range delta.ChangedConfigs() {
		wait.Signal(s.loadsDue)
		wait.Signal(s.finishingDue)
		break
	}
}

// Run works until ctx ends.
func (s *Service) Run(ctx context.Context) error {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	tasks.Go(func() { s.runFinishing(ctx) })
	for wait.Receive(ctx, s.loadsDue) {
		for s.schedule(ctx, &tasks) && wait.Sleep(ctx, tick) {
		}
		if s.reading.Acquire(ctx, 1) == nil {
			clear(s.points)
			s.reading.Release(1)
		}
	}
	return nil
}

// schedule starts the loads that are due, and reports whether any topic is loading.
func (s *Service) schedule(ctx context.Context, tasks *sync.WaitGroup) (loading bool) {
	led := make(map[*replica.Partition]bool)
	for t, origin := range s.image.Load().RestoredTopics() {
		if origin.State != metadata.RestoreLoading {
			continue
		}
		loading = true
		for index := range int32(t.NumPartitions()) {
			p, ok := s.cfg.Replicas.Partition(t.ID, index)
			if !ok {
				continue
			}
			st := p.TierState()
			if led[p] = st.Leads && st.Log != nil; !led[p] || st.AwaitsManifest {
				continue
			}
			if l := s.begin(p, origin, st.LeaderEpoch); l != nil && s.slots.Acquire(ctx, 1) == nil {
				tasks.Go(func() {
					defer s.slots.Release(1)
					s.end(ctx, p, l, s.load(ctx, p, l))
				})
			}
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.loads, func(p *replica.Partition, _ *load) bool { return !led[p] })
	return loading
}

// begin returns a partition's load if that is due.
func (s *Service) begin(p *replica.Partition, origin metadata.Origin, epoch protocol.LeaderEpoch) *load {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.loads[p]
	if l == nil || l.epoch != epoch {
		l = &load{origin: origin, epoch: epoch}
		s.loads[p] = l
	}
	if l.running || l.done || time.Now().Before(l.retryAt) {
		return nil
	}
	l.running = true
	return l
}

func (s *Service) end(ctx context.Context, p *replica.Partition, l *load, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l.running, l.done, l.retryAt = false, err == nil, time.Now().Add(retryPause)
	tp := p.TopicPartition()
	if l.failure.Set(err) && ctx.Err() == nil {
		s.log.Warn().Err(err).Str("topic", tp.Topic).Int32("partition", tp.Partition).Msg("cannot restore the partition; retrying")
	}
}

// open returns the backup and the point of an origin.
func (s *Service) open(ctx context.Context, origin metadata.Origin) (point.Backup, *point.Point, error) {
	cluster, _ := s.cfg.Tier.Bucket() // the requests show whether the source works
	if cluster.ID != origin.Store && cluster.Source != nil {
		cluster.Store = cluster.Source
	}
	cluster.ID = origin.Store
	b := point.Backup{Cluster: cluster}
	id, _, err := point.ParseOrigin(origin.Point)
	if err == nil {
		err = s.reading.Acquire(ctx, 1)
	}
	if err != nil {
		return b, nil, err
	}
	defer s.reading.Release(1)
	key := b.Key(id)
	if s.points[key] == nil {
		if s.points[key], err = b.Read(ctx, id); err != nil {
			err = fmt.Errorf("%w; check klamm.remote.source.url on broker %d", err, s.cfg.Node)
		}
	}
	return b, s.points[key], err
}

// PartitionStatus describes a partition that this broker has begun to load.
type PartitionStatus struct {
	protocol.TopicPartition
	TopicID     protocol.UUID
	LeaderEpoch protocol.LeaderEpoch
	LEO         int64
	// Loaded is set once all in-sync replicas have all records.
	Loaded  bool
	Failure tier.Failure
	// Gaps are those of the log, once it is loaded.
	Gaps []point.Gap
}

// Partitions makes no request.
func (s *Service) Partitions() (all []PartitionStatus) {
	s.mu.Lock()
	loads := make(map[*replica.Partition]load, len(s.loads))
	for p, l := range s.loads {
		loads[p] = *l
	}
	s.mu.Unlock()
	for p, l := range loads {
		if st := p.TierState(); st.Leads && st.Log != nil && st.LeaderEpoch == l.epoch {
			all = append(all, PartitionStatus{p.TopicPartition(), p.TopicID(), l.epoch, st.Log.LEO(), l.done && p.FullyReplicated(l.epoch), l.failure, l.gaps})
		}
	}
	slices.SortFunc(all, func(a, b PartitionStatus) int { return a.Compare(b.TopicPartition) })
	return all
}
