package tier

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
	"golang.org/x/sync/semaphore"

	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/resources"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/base/workqueue"
	"github.com/klamm/klamm/internal/remote"
	"github.com/klamm/klamm/internal/remote/objectstore"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/storage"
	"github.com/klamm/klamm/storage/vfs"
)

// Config configures a Service.
type Config struct {
	Node  protocol.NodeID
	Store objectstore.Store
	// Source has the backups of other clusters (klamm.remote.source.url). If it is nil, Store has them.
	Source      objectstore.Store
	Logs        *storage.Store
	Replicas    func() *replica.Manager
	TopicConfig func(img *metadata.Image, topic string) replica.TopicConfig
	// FoundMarker reports a store's marker to the controller. It must not block.
	FoundMarker func(store protocol.UUID)
	// CatchUp waits until Apply has had all that the controller had committed before the call. Without
	// it, a leader takes every fence for that of a successor.
	CatchUp func(context.Context) error
	// MetadataEpochAt returns the epoch of an applied record of the metadata log, or −1 if the log no
	// longer has it. It may be nil.
	MetadataEpochAt func(offset int64) protocol.ControllerEpoch
	// Dial connects to the followers. Without it, a leader uploads again only what it has itself.
	Dial peer.Dial
	// WriterID marks this process's writes. Default: a random one.
	WriterID protocol.UUID
	// Interval is the time between two rounds of tasks (remote.log.manager.task.interval.ms).
	Interval time.Duration
	// DeleteDelay is how long objects outlive their last use (klamm.remote.delete.delay.ms).
	DeleteDelay time.Duration
	// SweepInterval is the time between two listings of the topics. Default: one hour.
	SweepInterval time.Duration
	// AuditBytesPerSecond limits reading back, and is 0 if that is off. AuditInterval is the pause
	// between two passes (klamm.remote.audit.bytes.per.second, .interval.ms).
	AuditBytesPerSecond int64
	AuditInterval       time.Duration
	// ReadBytes is the memory for downloaded records and indexes.
	ReadBytes int64
	// Concurrency limits the work with the bucket. Default: that of the smallest machine.
	Concurrency resources.Remote
	// Dir keeps sidefile.DeletedTopics, RemoteStores and RemoteConflict. It must outlast a replacement of the metadata log.
	FS  vfs.FS
	Dir string
}

const (
	// tick is the time between retries for which clients or replicas wait.
	tick = time.Second
	// patience is how long a reader waits for the bucket before it gets an error, and a leader with
	// records before it serves them.
	patience = 30 * time.Second
	// sweepsPerCollection, times SweepInterval, is how often an idle partition is searched for
	// objects that a former leader has uploaded late.
	sweepsPerCollection = 24
)

// Service is a broker's tiered storage.
type Service struct {
	cfg    Config
	log    zerolog.Logger
	store  *limitedStore
	source *limitedStore // nil without Config.Source
	backup Backup
	image  atomic.Pointer[metadata.Image]
	limits atomic.Pointer[config.RemoteLimits]

	// urgent has the partitions for which clients or replicas wait. Uploads have their own queue,
	// because they take long.
	urgent, routine, uploads *workqueue.Queue[*partition]
	downloads                *workqueue.Queue[*download]
	roundDue                 chan struct{} // size 1
	bucket                   bucketState
	sweep                    sweepState
	conflict                 conflictState

	cache                         *cache
	indexes                       *indexCache
	lookups                       *semaphore.Weighted
	indexing                      *semaphore.Weighted
	segmentUploads, backupUploads UploadWindow
	uploadRate, downloadRate      pacer
	// Tiering and the backup wait for uploadRate separately, so that they take turns however long a backlog is.
	segmentRateQueue, backupRateQueue *semaphore.Weighted

	budget      auditBudget
	lastWarning atomic.Int64 // in Unix seconds

	mu         sync.Mutex
	partitions map[*replica.Partition]*partition
	// awaiting holds the leaders that wait for their manifest, and since when.
	awaiting map[*partition]time.Time
}

// New returns a service that makes no request until it runs.
func New(cfg Config, log zerolog.Logger) *Service {
	cfg.SweepInterval = cmp.Or(cfg.SweepInterval, time.Hour)
	cfg.WriterID = cmp.Or(cfg.WriterID, protocol.NewUUID())
	cfg.Concurrency = cmp.Or(cfg.Concurrency, resources.Limits{}.Budget().Remote)
	s := &Service{
		cfg: cfg, backup: noBackup{}, log: log.With().Str("component", "tier").Logger(),
		urgent: workqueue.New[*partition](), routine: workqueue.New[*partition](),
		uploads: workqueue.New[*partition](), downloads: workqueue.New[*download](),
		roundDue: make(chan struct{}, 1), bucket: bucketState{wake: make(chan struct{}, 1)},
		sweep: sweepState{wake: make(chan struct{}, 1), pending: make(map[protocol.UUID]bool)},
		cache: newCache(cfg.ReadBytes - cfg.ReadBytes/4), indexes: newIndexCache(cfg.ReadBytes / 8),
		lookups: semaphore.NewWeighted(int64(cfg.Concurrency.Lookups)), indexing: semaphore.NewWeighted(int64(cfg.Concurrency.Indexers)),
		segmentRateQueue: semaphore.NewWeighted(1), backupRateQueue: semaphore.NewWeighted(1),
		partitions: make(map[*replica.Partition]*partition), awaiting: make(map[*partition]time.Time),
	}
	s.store = newLimitedStore(cfg.Store, cfg.Concurrency.Requests, s.bucket.wake)
	if cfg.Source != nil {
		s.source = newLimitedStore(cfg.Source, cfg.Concurrency.Requests, nil) // Its failures say nothing about the cluster's own bucket.
	}
	s.store.refusal = s.conflictErr
	if cfg.FS != nil {
		s.loadConflict()
	}
	s.image.Store(metadata.Empty())
	s.SetLimits(config.RemoteLimits{})
	return s
}

// SetLimits applies the dynamic configs. A rate of 0 is no limit.
func (s *Service) SetLimits(limits config.RemoteLimits) {
	s.limits.Store(&limits)
	s.uploadRate.setRate(limits.CopyBytesPerSecond)
	s.downloadRate.setRate(limits.FetchBytesPerSecond)

	uploads := min(cmp.Or(limits.Uploads, s.cfg.Concurrency.Uploads), s.cfg.Concurrency.MaxUploads)
	segments := uploads
	if limits.Uploads == 0 {
		segments *= parallelUploads
	}
	s.uploads.Resize(uploads)
	s.segmentUploads.limit(segments, limits.Uploads > 0)
	s.backupUploads.limit(uploads, limits.Uploads > 0)
	s.store.resize(max(s.cfg.Concurrency.Requests, (segments+uploads+sparePuts)<<Put))
}

// BackupUploads limits the backup's uploads. It is separate, so that a backlog of tiering takes none of its room.
func (s *Service) BackupUploads() *UploadWindow { return &s.backupUploads }

// Apply takes a metadata change, before the replicas do.
func (s *Service) Apply(delta *metadata.Delta, img *metadata.Image) {
	before, _ := s.cluster()
	deleted := s.noteDeletions(delta, img)
	previous := s.image.Swap(img)
	s.maybeSettleConflict(img)
	if deleted { // a sweep with the previous image would take the deletion for undone
		wait.Signal(s.sweep.wake)
	}
	if after, _ := s.cluster(); after.ID != before.ID {
		wait.Signal(s.bucket.wake)
		wait.Signal(s.sweep.wake)
	} else if previous.Offset() < 0 || (!previous.RemoteStoreMarked() && img.RemoteStoreMarked()) {
		s.resume()
	}
}

// resume starts the work that has waited for the bucket.
func (s *Service) resume() {
	wait.Signal(s.roundDue)
	wait.Signal(s.sweep.wake)
}

// cluster returns the cluster's part of the bucket, and false while no topic has been tiered.
func (s *Service) cluster() (remote.Cluster, bool) {
	id, active := s.image.Load().RemoteStore()
	cluster := remote.Cluster{Store: s.store, ID: id}
	if s.source != nil {
		cluster.Source = s.source
	}
	return cluster, active
}

// Run works until ctx ends. No failure of the bucket ends it.
func (s *Service) Run(ctx context.Context) error {
	workers := s.cfg.Concurrency
	var tasks sync.WaitGroup
	tasks.Go(func() { s.urgent.Run(ctx, 2*workers.Tasks, func(t *partition) { s.work(ctx, t, nil) }) })
	tasks.Go(func() { s.routine.Run(ctx, workers.Tasks, func(t *partition) { s.work(ctx, t, nil) }) })
	tasks.Go(func() { s.uploads.Run(ctx, 0, func(t *partition) { s.workWithUploads(ctx, t) }) }) // SetLimits adds the workers
	tasks.Go(func() { s.downloads.Run(ctx, workers.Downloads, func(d *download) { s.download(ctx, d) }) })
	tasks.Go(func() { s.watchBucket(ctx) })
	tasks.Go(func() { s.runSweeps(ctx) })
	if pause := s.AuditInterval(); pause > 0 {
		tasks.Go(func() { s.runAudit(ctx, min(pause, s.cfg.SweepInterval), s.auditListing) })
		tasks.Go(func() { s.runAudit(ctx, pause, s.auditContents) })
		tasks.Go(func() { s.watchAuditPace(ctx) })
	}
	s.schedule(ctx)
	tasks.Wait()
	return nil
}

func (s *Service) schedule(ctx context.Context) {
	rounds, ticks := time.NewTicker(s.cfg.Interval), time.NewTicker(tick)
	defer rounds.Stop()
	defer ticks.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-rounds.C:
			s.round()
		case <-s.roundDue:
			s.round()
		case <-ticks.C:
			s.retryAwaiting()
			for _, t := range s.cache.expire(time.Now()) {
				t.WakeRemoteReaders()
			}
			s.queueShort()
		}
	}
}

// queueShort queues the tasks of the partitions on volumes that are short of space.
func (s *Service) queueShort() {
	if !slices.ContainsFunc(s.cfg.Logs.Dirs(), isShort) {
		return
	}
	for p := range s.cfg.Replicas().Partitions() {
		if st := p.TierState(); st.Log != nil && st.Config.Log.Tiered && isShort(st.Log.Dir()) {
			s.routine.Add(s.partition(p))
		}
	}
}

func isShort(d *storage.Dir) bool { return d.SpaceStatus().Short || d.Full() }

// round queues the tasks of all partitions that have or may have objects.
func (s *Service) round() {
	s.saveConflict()
	replicas := s.cfg.Replicas()
	cluster, active := s.cluster()
	for p := range replicas.Partitions() {
		if st := p.TierState(); active && (s.mayHaveObjects(p.TopicID(), st.Config) || st.HasRemoteRecords()) {
			s.partition(p)
		}
	}
	for _, t := range s.all() {
		if p, _ := replicas.Partition(t.TopicID(), t.TopicPartition().Partition); p == t.Partition && t.storeID == cluster.ID {
			if active {
				s.routine.Add(t)
			}
			continue
		}
		t.interrupt()
		s.mu.Lock()
		if s.partitions[t.Partition] == t {
			delete(s.partitions, t.Partition)
		}
		s.mu.Unlock()
	}
}

// partition returns the state for a replica, and creates it at first.
func (s *Service) partition(p *replica.Partition) *partition {
	s.mu.Lock()
	defer s.mu.Unlock()
	cluster, _ := s.cluster()
	t := s.partitions[p]
	if t == nil || t.storeID != cluster.ID {
		t = &partition{
			Partition: p, storeID: cluster.ID, folder: cluster.Partition(p.TopicID(), p.TopicPartition().Partition),
			running: make(chan struct{}, 1),
		}
		s.partitions[p] = t
	}
	return t
}

func (s *Service) all() []*partition {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.SortedFunc(maps.Values(s.partitions), byFolder)
}

func byFolder(a, b *partition) int { return cmp.Compare(a.folder.Prefix, b.folder.Prefix) }

// RoleChanged implements replica.Tier.
func (s *Service) RoleChanged(p *replica.Partition) {
	st := p.TierState()
	if !st.Config.Log.Tiered {
		return
	}
	t := s.partition(p)
	t.interrupt()
	if st.AwaitsManifest {
		s.await(t)
		s.urgent.Add(t)
	} else if st.Leads {
		s.routine.Add(t)
	}
}

func (s *Service) await(t *partition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.awaiting[t].IsZero() {
		s.awaiting[t] = time.Now()
	}
}

// retryAwaiting lets a leader serve its own records if the bucket stays unavailable. An empty one
// keeps waiting.
func (s *Service) retryAwaiting() {
	s.mu.Lock()
	awaiting := maps.Clone(s.awaiting)
	s.mu.Unlock()
	for _, t := range slices.SortedFunc(maps.Keys(awaiting), byFolder) {
		switch st := t.TierState(); {
		case !st.AwaitsManifest:
			s.mu.Lock()
			delete(s.awaiting, t)
			s.mu.Unlock()
			if t.TierState().AwaitsManifest { // it has just been elected again
				s.await(t)
			}
		case time.Since(awaiting[t]) > patience && !isEmpty(st.Log) && t.failing() && !t.knownToLackRecords(st.Log):
			t.event(s.log.Warn()).Msg("serving the local records without remote storage, which may have more")
			t.StartServing(st.LeaderEpoch)
		default:
			s.urgent.Add(t)
		}
	}
}

func isEmpty(l *storage.Log) bool { return l.LEO() == l.LogStartOffset() }

// workWithUploads runs a partition's tasks once the window and the rate limit allow an upload. A turn that waited
// for them itself would keep the partition's other tasks, such as retention, from running.
func (s *Service) workWithUploads(ctx context.Context, t *partition) {
	if s.segmentUploads.Acquire(ctx) != nil {
		return
	}
	defer s.segmentUploads.Release()
	leave, err := s.uploadRate.admit(ctx, s.segmentRateQueue)
	if err != nil {
		return
	}
	defer leave()
	s.work(ctx, t, &uploadTurn{leaveRateQueue: leave})
}

// work runs a partition's tasks. They upload only if turn is not nil. Such a turn has waited long for the limits,
// so it also waits for a running task, while any other turn is repeated after that task.
func (s *Service) work(ctx context.Context, t *partition, turn *uploadTurn) {
	mayUpload := turn != nil
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var begun bool
	if mayUpload {
		begun = t.beginNext(ctx, cancel) // the turn has been waited for, and must not be lost
	} else {
		begun = t.begin(cancel)
	}
	if !begun {
		return
	}
	uploadsDue, err := s.maintain(ctx, t, turn)
	// Until the upload has had its turn, success says nothing about the last failure.
	if ctx.Err() == nil && (err != nil || mayUpload || !uploadsDue) {
		s.noteResult(t, err)
	}
	s.end(t)
	if uploadsDue {
		s.uploads.Add(t)
	}
}

// end ends a partition's task, and queues the tasks that it has kept from running.
func (s *Service) end(t *partition) {
	switch missed := t.end(); {
	case missed && (t.TierState().AwaitsManifest || t.skip.Load() != nil):
		s.urgent.Add(t)
	case missed:
		s.routine.Add(t)
	}
}

// maintain does what is due for a partition, and reports whether it should get a turn to upload.
func (s *Service) maintain(ctx context.Context, t *partition, turn *uploadTurn) (uploadsDue bool, _ error) {
	k := s.newTask(t)
	k.turn = turn
	if k.Log == nil {
		return false, nil
	}
	s.maybeConfirmConflict(ctx)
	// A failure here, as on a full volume, must not keep the rest from making room.
	rollErr := k.maybeRoll()
	if !k.Leads {
		t.setWaiting(false)
		return false, cmp.Or(k.follow(ctx), rollErr)
	}
	uploadsDue, err := k.lead(ctx)
	k.maybeConflict(ctx, err)
	return uploadsDue, cmp.Or(err, rollErr)
}

// task is one run of a partition's tasks, in the state at its start.
type task struct {
	s *Service
	t *partition
	replica.TierState
	turn *uploadTurn // nil if the task may not upload
}

// uploadTurn is a task's permission to upload: it has room for one upload, and has passed the rate limit.
type uploadTurn struct {
	leaveRateQueue func()
}

func (s *Service) newTask(t *partition) task { return task{s: s, t: t, TierState: t.TierState()} }

func (k task) mayUpload() bool { return k.turn != nil }

// leaveRateQueue lets the next partition pass the rate limit. A task calls it once it has charged its upload,
// and before a long step that charges nothing.
func (k task) leaveRateQueue() {
	if k.turn != nil {
		k.turn.leaveRateQueue()
	}
}

func (k task) tiered() bool { return k.Config.Log.Tiered }

// noteResult records the outcome of a partition's tasks, and logs the first of a run of failures.
func (s *Service) noteResult(t *partition, err error) {
	// watchBucket logs the bucket's own failures. Its start may have ended since the task asked.
	// A change of the leader during a task is no fault either, nor is a log that is truncated or closed meanwhile.
	isExpected := IsBucketStarting(err) || errors.Is(err, errHistoryChanged) || errors.Is(err, protocol.ErrNotLeaderForPartition)
	if t.setFailure(err) && s.bucketErr() == nil && !isExpected {
		s.warn(t, err, "a task of tiered storage has failed; retrying")
	}
}

// warn logs at most once a second, because one cause often affects all partitions.
func (s *Service) warn(t *partition, err error, message string) {
	if now := time.Now().Unix(); s.lastWarning.Swap(now) != now {
		t.event(s.log.Warn()).Err(err).Msg(message)
	}
}
