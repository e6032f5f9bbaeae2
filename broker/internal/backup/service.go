package backup

import (
	"context"
	"errors"
	"regexp"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/broker/internal/tier"
	"github.com/klamm/klamm/broker/internal/txn"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/remote/point"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage/vfs"
)

// Config configures a Service.
type Config struct {
	Node      protocol.NodeID
	ClusterID string
	Broker    Broker
	Replicas  *replica.Manager
	Tier      *tier.Service
	// Transactions may be nil if the cluster never has any.
	Transactions *txn.Service
	Dial         peer.Dial
	// DeleteDelay is how far back points are kept (klamm.remote.delete.delay.ms).
	DeleteDelay time.Duration
	// ActivateStore asks the controller to finalize klamm.remote.version, and returns its refusal.
	ActivateStore func(context.Context) error
	// ObjectBytes is the size at which objects are split. Default: 64 MiB.
	ObjectBytes int64
	// FileDefaults is point.Point.FileDefaults.
	FileDefaults map[string]string
	// Schedule is klamm.backup.hourly.after.ms and klamm.backup.daily.after.ms.
	Schedule point.Schedule
	// Now is the wall clock by which points are dated. Default: time.Now.
	Now func() time.Time
	// Dir keeps sidefile.NewestPoint. Without FS, the broker forgets its newest point when it stops.
	FS  vfs.FS
	Dir string
}

// Broker is the broker's view of the cluster.
type Broker interface {
	Image() *metadata.Image
	Epoch() protocol.BrokerEpoch
	// CatchUp waits until Image has all that the controller has committed.
	CatchUp(context.Context) error
}

// Settings can change at run time. Those of the coordinating broker count.
type Settings struct {
	// Interval is the time between two points, or 0 for no backup (klamm.backup.interval.ms).
	Interval time.Duration
	// Exclude matches the topics whose records are left out, or is nil (klamm.backup.exclude.topics).
	Exclude *regexp.Regexp
}

// Service is a broker's part in the backup.
type Service struct {
	cfg     Config
	log     zerolog.Logger
	uploads atomic.Int64
	// oldestMs is the time of the oldest point that the last collection has left.
	oldestMs atomic.Int64
	// The channels have size 1.
	changed, writeDue, recopyDue, collectionDue, auditDue, damageFound chan struct{}

	// These belong to runRounds.
	links       map[protocol.NodeID]*peer.Link
	lastRoundMs int64
	checkpoint  checkpoint
	// clockError is how far this broker's clock is ahead of most brokers', if that is much.
	clockError time.Duration
	// firstRefusal is when the controller first refused to activate the store.
	firstRefusal time.Time

	// rechecked belongs to runAudits.
	rechecked time.Time

	mu       sync.Mutex
	settings Settings
	since    time.Time // when the backup was turned on, or the broker started
	// invitedUntil covers the next rounds of a coordinator whose settings this broker may lack.
	invitedUntil time.Time
	store        protocol.UUID
	newest       *point.Point // of store, as far as this broker knows; never nil
	round        *round
	recopies     map[key]*recopy
	// lost are the objects through which the newest point lists what is missing or damaged.
	lost []point.Object
	// damaged are the objects that failed their checksums, until the newest point has replaced them.
	damaged map[point.Object]bool
	// faults are what the audit has found in any point, by the keys of the objects.
	faults map[string]*fault
	// thinning and losses are for the next points, which store them.
	thinning point.Thinning
	losses   []point.Loss
	origins  origins
	status   Status
}

// New returns a service that does nothing until it runs and has settings.
func New(cfg Config, log zerolog.Logger) *Service {
	if cfg.ObjectBytes == 0 {
		cfg.ObjectBytes = 64 << 20
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	s := &Service{
		cfg: cfg, log: log.With().Str("component", "backup").Logger(), since: time.Now(), newest: new(point.Point),
		changed: make(chan struct{}, 1), writeDue: make(chan struct{}, 1), recopyDue: make(chan struct{}, 1), collectionDue: make(chan struct{}, 1),
		auditDue: make(chan struct{}, 1), damageFound: make(chan struct{}, 1), damaged: make(map[point.Object]bool),
		links: make(map[protocol.NodeID]*peer.Link), recopies: make(map[key]*recopy), faults: make(map[string]*fault),
	}
	cfg.Tier.SetBackup(s)
	return s
}

// SetSettings must be called before the cleaner and the tier run, and after each change.
func (s *Service) SetSettings(settings Settings) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.settings.Interval == 0 {
		s.since = time.Now()
	}
	if s.settings.Interval != settings.Interval {
		s.invitedUntil = time.Time{}
	}
	s.settings = settings
	wait.Signal(s.changed)
}

// Enabled implements tier.Backup.
func (s *Service) Enabled() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.enabledLocked()
}

func (s *Service) enabledLocked() bool {
	return s.settings.Interval > 0 || time.Now().Before(s.invitedUntil)
}

// Run works until ctx ends. No failure of the bucket ends it.
func (s *Service) Run(ctx context.Context) error {
	var tasks sync.WaitGroup
	for _, run := range []func(context.Context){s.runRounds, s.runWrites, s.runRecopies, s.runCollections, s.runAudits} {
		tasks.Go(func() { run(ctx) })
	}
	tasks.Wait()
	return nil
}

// open returns the backup, and the newest point of it that this broker knows.
func (s *Service) open() (point.Backup, *point.Point, error) {
	cluster, err := s.cfg.Tier.Bucket()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.store != cluster.ID {
		s.store, s.newest, s.lost = cluster.ID, new(point.Point), nil
		s.damaged, s.thinning, s.losses = make(map[point.Object]bool), point.Thinning{}, nil
		clear(s.faults)
		s.dropRecopiesLocked(func(*recopy) bool { return true })
	}
	return point.Backup{Cluster: cluster}, s.newest, err
}

// refresh finds the newest point in the bucket.
func (s *Service) refresh(ctx context.Context) (point.Backup, *point.Point, error) {
	b, known, err := s.open()
	if err != nil {
		return b, known, err
	}
	p, err := b.Newest(ctx, known)
	if err == nil {
		err = s.checkStepBack(ctx, b, known, p)
	}
	if err == nil {
		s.learn(b, p)
	}
	return b, p, err
}

func (s *Service) learn(b point.Backup, p *point.Point) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.store == b.ID {
		s.newest = p
		s.dropRecopiesLocked(func(c *recopy) bool { return c.obsolete(p) })
	}
}

func (s *Service) newObject(timeMs int64) point.Object {
	return point.NewObject(timeMs, s.cfg.Broker.Epoch(), s.uploads.Add(1))
}

// Status describes the backup, as this broker knows it.
type Status struct {
	// Interval is 0 if this broker is not configured for a backup. Since is when it was, or has started.
	Interval time.Duration
	Since    time.Time
	// Coordinator is the broker that should take the points.
	Coordinator protocol.NodeID
	// Newest is never nil. Its ID is zero if no point is known.
	Newest *point.Point

	// The coordinator alone has the following. Failure is why it writes no point, and Collection
	// why it cannot check or delete old objects.
	Failure, Collection tier.Failure
	// These count since the start. LostObjects were missing from the newest point, and are uploaded again.
	AtomicPoints, PartialPoints, LostObjects int64
	// LostAt is when objects were last found missing.
	LostAt time.Time
	// Damage includes the older points, which no upload mends.
	Damage Damage

	// LastHold is how long this broker's transaction coordinators were last paused.
	LastHold time.Duration
}

// Status makes no request.
func (s *Service) Status() Status {
	coordinator := s.cfg.Tier.Sweeper()
	s.mu.Lock()
	defer s.mu.Unlock()
	out := s.status
	out.Interval, out.Since, out.Coordinator, out.Newest = s.settings.Interval, s.since, coordinator, s.newest
	if coordinator != s.cfg.Node || out.Interval == 0 {
		out.Failure, out.Collection = tier.Failure{}, tier.Failure{}
	} else {
		out.Damage = s.damageLocked()
	}
	return out
}

// noteResult updates a failure in the status, and logs the first of a run. Neither a change of the
// coordinator nor the start of the bucket or of the controllers is a failure.
func (s *Service) noteResult(ctx context.Context, f *tier.Failure, err error, message string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	isExpected := errors.Is(err, errNotCoordinator) || errors.Is(err, errControllersStarting) || tier.IsBucketStarting(err)
	if ctx.Err() == nil && !isExpected && f.Set(err) {
		s.log.Warn().Err(err).Msg(message)
	}
}
