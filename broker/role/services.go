package role

import (
	"context"
	"math"
	"sync"
	"sync/atomic"

	"github.com/klamm/klamm/broker"
	brokerapi "github.com/klamm/klamm/broker/api"
	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/coordinator/group"
	"github.com/klamm/klamm/broker/internal/ageclock"
	"github.com/klamm/klamm/broker/internal/backup"
	"github.com/klamm/klamm/broker/internal/balancer"
	"github.com/klamm/klamm/broker/internal/mirror"
	"github.com/klamm/klamm/broker/internal/proof"
	"github.com/klamm/klamm/broker/internal/restore"
	"github.com/klamm/klamm/broker/internal/tier"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/broker/replica/fetcher"
	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
	"github.com/klamm/klamm/storage"
)

// services are the parts of a broker that need its logs.
type services struct {
	*role
	store     *storage.Store
	cleaner   *storage.Cleaner
	ageClock  *ageclock.Clock
	throttles throttles
	fetchers  *fetcher.Pool
	replicas  *replica.Manager
	tier      *tier.Service // nil without remote storage, as are backup and restores
	backup    *backup.Service
	restores  *restore.Service
	mirrors   *mirror.Service // nil without klamm.mirror.sources.dir
	balancer  *balancer.Service
	strays    *strayWatch
	ignored   ignoredConfigs

	autoCreate     *brokerapi.AutoCreate
	stateTopics    *internalTopics
	groups         *coordinator.Coordinator
	confirmations  *proof.Controller
	groupFollowers *proof.Followers
	groupImage     atomic.Pointer[metadata.Image] // published before the broker's own image
	rebalances     group.Rebalances
	transactions   *broker.Transactions
	shares         *broker.Shares
	lag            *broker.LagMonitor

	tasks sync.WaitGroup
}

// load opens the logs and builds the services. It implements broker.Config.Load.
func (r *role) load(ctx context.Context, img *metadata.Image) error {
	if err := r.BeforeLoad(img); err != nil {
		return err
	}
	cfg, dynamic := r.Config, r.configs.dynamic(img)
	store, err := r.openStore(ctx, img, dynamic)
	if err != nil {
		return err
	}

	s := &services{role: r, store: store, throttles: newThrottles(cfg.Replicas), ageClock: r.newAgeClock()}
	store.SetAgeClock(s.ageClock.Now)
	s.fetchers = s.newFetchers()
	s.replicas = replica.NewManager(replica.Config{
		Node: cfg.Node.ID, Store: replica.NewStore(store), TopicConfig: r.configs.topic, Puller: s.fetchers, BootID: r.BootID,
		Tier:    s.newTier(),
		ISR:     replica.ISRConfig{Controller: r.requests, Epoch: r.broker.Epoch, IsEvicted: r.broker.IsEvicted, MaxLag: cfg.Replicas.LagTime},
		Healing: replica.HealingConfig{Logs: store, Request: r.peerDialer("repair", client.Config{MaxFrame: math.MaxInt32}).Request},
		Moves:   replica.MoveConfig{Directories: store, Threads: cfg.Replicas.MoveThreads, Rate: s.throttles.moves, Tasks: &s.Tasks},
	}, r.Log)
	r.broker.ReportLogs(s.replicas)
	s.cleaner = storage.NewCleaner(store, r.cleanerConfig(dynamic.Cleaner), s.cleanerLimit)

	replicas := func() *replica.Manager { return s.replicas }
	s.stateTopics = s.newInternalTopics()
	s.autoCreate = s.newAutoCreate()
	s.confirmations = proof.NewController(cfg.Node.ID, r.broker.Epoch, r.requests.Do)
	s.groupFollowers = proof.NewFollowers(protocol.OffsetsTopic, r.peerDialer("groups", client.Config{}))
	s.groups = s.newGroups()
	s.transactions = r.broker.NewTransactions(broker.TransactionsConfig{
		Transactions: cfg.Transactions, OffsetsPartitions: cfg.Groups.OffsetsPartitions, MemoryBytes: r.Budget.TransactionBytes,
		Replicas: replicas, Groups: s.groups, InternalTopics: s.autoCreate, Dial: r.peerDialer("transactions", client.Config{}), Tasks: &s.Tasks,
	})
	s.newBackup(dynamic.Backup)
	s.mirrors = s.newMirrors()
	s.balancer = s.newBalancer()
	s.strays = newStrayWatch(cfg.Node.ID, store.Strays)
	s.shares = r.broker.NewShares(broker.SharesConfig{
		Share: cfg.Share, Static: r.Static,
		MemoryBytes: r.Budget.ShareBytes, SessionPartitions: r.Budget.SessionPartitions, PartitionBytes: r.Budget.SharePartitionBytes,
		Replicas: replicas, Topics: s.autoCreate, Dial: r.peerDialer("share", client.Config{}), Tasks: &s.Tasks,
	})
	s.lag = r.broker.NewLagMonitor(broker.LagConfig{
		Interval: cfg.Telemetry.LagInterval, MaxSeries: cfg.Telemetry.MaxLagSeries,
		Replicas: s.replicas, Groups: s.groups, Shares: s.shares, Dial: r.peerDialer("lag", client.Config{}),
		TopicConfig: r.configs.topic,
	})

	r.services = s
	if r.Metrics != nil {
		s.registerMetrics(r.Metrics)
	}
	if loaded := r.Simulation.Loaded; loaded != nil {
		loaded(host.Loaded{Store: store, Replicas: s.replicas, Problems: s.problems})
	}
	return nil
}

// newAutoCreate returns the service that creates topics automatically. If this broker's
// configuration file does not set num.partitions or default.replication.factor, the controller's
// value applies, as in Kafka.
func (s *services) newAutoCreate() *brokerapi.AutoCreate {
	partitions, replicas := int32(-1), int16(-1)
	if _, isSet := s.Static("num.partitions"); isSet {
		partitions = s.Config.Topics.NumPartitions
	}
	if _, isSet := s.Static("default.replication.factor"); isSet {
		replicas = s.Config.Topics.ReplicationFactor
	}
	return brokerapi.NewAutoCreate(partitions, replicas, s.Config.Broker.RequestTimeout, s.stateTopics, s.RequestLog)
}

// run starts the background tasks, which end with ctx. It returns the first error at once, so that
// a task that hangs on a disk cannot keep a failed broker sending heartbeats. Run waits for the tasks.
func (s *services) run(ctx context.Context) error {
	tasks := []func(context.Context) error{
		func(ctx context.Context) error { return s.store.Run(ctx, s.replicas.HighWatermarks) },
		s.watchDirs, s.ageClock.Run, s.cleaner.Run, s.runRemovals,
		s.replicas.Run, s.replicas.RunAssignments, s.replicas.RunMoves, s.replicas.RunHealing,
		s.autoCreate.Run, s.groups.Run, s.confirmations.Run, s.groupFollowers.Run, s.transactions.Run, s.shares.Run,
	}
	if s.Config.Telemetry.LagInterval > 0 {
		tasks = append(tasks, s.lag.Run)
	}
	if s.tier != nil {
		tasks = append(tasks, s.tier.Run, s.backup.Run, s.restores.Run)
	}
	tasks = append(tasks, s.stateTopics.run)
	if s.mirrors != nil {
		tasks = append(tasks, s.mirrors.Run)
	}
	tasks = append(tasks, s.balancer.Run, s.strays.run)
	failed := make(chan error, len(tasks)) // no task blocks on it
	for _, task := range tasks {
		s.tasks.Go(func() {
			if err := task(ctx); err != nil {
				failed <- err
			}
		})
	}
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
		return nil
	}
}

// apply passes a metadata change to each service. A service gets the change after the services that
// it depends on.
func (s *services) apply(delta *metadata.Delta, img *metadata.Image) {
	// The first delta holds the whole image, and so does not show a config that was deleted during the load.
	first := s.broker.Image().Offset() < 0
	if first || s.configs.changedIn(delta) {
		s.applyConfigs(s.configs.dynamic(img))
	}
	if first || s.configs.changedIn(delta) || changesMoves(delta) {
		s.throttles.configure(s.configs.dynamic(img), balancerRate(img))
	}
	s.throttles.apply(img, s.configs.node)
	if first {
		for _, w := range s.Config.Overridden(img.Layers(s.configs.node, nil)) {
			s.Log.Warn().Str("config", s.Config.File).Strs("keys", []string{w.Key}).Str("detail", w.Text).Msg("configuration warning")
		}
	}
	s.ignored.apply(s.configs.node, delta, img)
	if s.tier != nil {
		s.tier.Apply(delta, img)
	}
	s.replicas.Apply(delta, img)
	if first {
		s.strays.start()
	}
	if s.restores != nil {
		s.restores.Apply(delta, img)
	}
	if s.mirrors != nil {
		s.mirrors.Apply(delta, img)
	}
	for range delta.ChangedConfigs() {
		s.fetchers.Recheck() // a config of the broker or of a topic may have lifted a throttle
		break
	}
	s.shares.Apply(delta, img) // before the groups, which may initialize share partitions of new topics
	s.applyGroups(delta, img, first)
	s.transactions.Apply(delta, img)
	s.stateTopics.apply(delta, img, first)
	s.balancer.Apply(delta, img)
}
