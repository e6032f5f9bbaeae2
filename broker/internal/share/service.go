package share

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/rs/zerolog"
	"golang.org/x/sync/semaphore"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/broker/internal/share/sharestate"
	"github.com/klamm/klamm/broker/internal/statelimit"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// The levels of share.version.
const (
	levelShareGroups = 1
	levelDeadLetters = 2
)

// Config is what a Service is made from.
type Config struct {
	config.Share
	Node protocol.NodeID
	// Static are the keys of server.properties.
	Static config.Lookup
	// MemoryBytes limits the state of the share coordinator.
	MemoryBytes int64
	// PartitionBytes limits the share partitions that the broker has loaded as their leader.
	PartitionBytes int64
	// SessionPartitions limits the partitions of all share sessions together.
	SessionPartitions int
	// Tasks, if set, gets the failures of background work.
	Tasks *failure.Board

	// Replicas is first called by Run or Apply.
	Replicas func() *replica.Manager
	Dial     peer.Dial
	// CreateStateTopic starts the creation of __share_group_state. It does not block.
	CreateStateTopic func()
	// CreateTopic creates a topic with the cluster's defaults, unless it exists.
	CreateTopic func(ctx context.Context, name string, configs map[string]string) error
}

// Service is a broker's share coordinator, share sessions and share partitions.
type Service struct {
	clock wait.Clock // of the record locks, which do not expire while this process is paused
	cfg   Config
	log   zerolog.Logger
	// image is at least as new as the leadership of every shard.
	image atomic.Pointer[metadata.Image]

	shards      *coordinator.Coordinator
	stateCalls  *peer.Batcher[sharestate.Key, *stateCall]
	deadLetters *peer.Batcher[sharestate.Partition, *produceCall]
	counters    counters
	tasksAdded  chan struct{} // size 1: there are tasks to start

	// memory limits the loaded share partitions.
	memory *statelimit.Memory
	// letterMemory limits the dead letters that are being built and sent.
	letterMemory *semaphore.Weighted

	// tasksMu is a leaf.
	tasksMu sync.Mutex
	tasks   []func(context.Context)
	stopped bool

	sessionClosed wait.Broadcast

	// mu guards the rest, and the groups and their sessions. It is taken before partition.mu.
	mu                          sync.Mutex
	groups                      map[string]*group
	sessions, sessionPartitions *sessionLimit
}

// New returns a service that does nothing until Run and Apply are called.
func New(cfg Config, log zerolog.Logger) *Service {
	s := &Service{
		cfg: cfg, log: log.With().Str("component", "share").Logger(),
		tasksAdded: make(chan struct{}, 1), groups: make(map[string]*group),
	}
	s.sessions, s.sessionPartitions = newSessionLimits(cfg)
	s.image.Store(metadata.Empty())
	s.stateCalls = peer.NewBatcher(cfg.Dial, sendStateCalls)
	s.deadLetters = peer.NewBatcher(cfg.Dial, sendDeadLetters)
	s.memory = statelimit.New(cfg.PartitionBytes)
	s.letterMemory = semaphore.NewWeighted(s.letterLimit())
	memory := statelimit.New(cfg.MemoryBytes)
	s.shards = coordinator.New(coordinator.Config{
		Topic: protocol.ShareGroupStateTopic, Node: cfg.Node, Memory: memory, Tasks: cfg.Tasks,
		CommitTimeout: cfg.WriteTimeout, LoadBytes: cfg.LoadBytes, Codec: batch.Codec(cfg.Codec),
		NewMachine: func(index int32) coordinator.Machine {
			return sharestate.NewMachine(sharestate.Config{
				UpdatesPerSnapshot: cfg.UpdatesPerSnapshot, PruneInterval: cfg.PruneInterval, ColdSnapshotInterval: cfg.ColdSnapshotInterval,
				Memory: memory, Exists: s.exists, Outages: s.outages, Prune: func(offset int64) { s.prune(index, offset) },
			}, s.log.With().Int32("partition", index).Logger())
		},
		Partition: func(topicID protocol.UUID, index int32) (coordinator.Partition, bool) {
			return cfg.Replicas().Partition(topicID, index)
		},
	}, log)
	return s
}

// Run does the background work until ctx ends.
func (s *Service) Run(ctx context.Context) error {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { s.stateCalls.Run(ctx) })
	running.Go(func() { s.deadLetters.Run(ctx) })
	running.Go(func() { s.runTasks(ctx) })
	running.Go(func() { s.clock.Run(ctx) })
	running.Go(func() { s.memory.Reclaim(ctx, s.unloadUnused) })
	return s.shards.Run(ctx)
}

// runTasks runs each task on its own goroutine. Those that are left at the end run with an
// ended context, so that they can tell their waiters.
func (s *Service) runTasks(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	for stopped := false; !stopped; {
		select {
		case <-s.tasksAdded:
		case <-ctx.Done():
			stopped = true
		}
		s.tasksMu.Lock()
		tasks := s.tasks
		s.tasks, s.stopped = nil, stopped
		s.tasksMu.Unlock()
		for _, task := range tasks {
			running.Go(func() { task(ctx) })
		}
	}
}

// start has a task run, unless the service has stopped.
func (s *Service) start(task func(context.Context)) bool {
	s.tasksMu.Lock()
	defer s.tasksMu.Unlock()
	if !s.stopped {
		s.tasks = append(s.tasks, task)
		wait.Signal(s.tasksAdded)
	}
	return !s.stopped
}

// Apply follows the metadata. It is called in order, after the replicas have followed, and
// does not block.
func (s *Service) Apply(delta *metadata.Delta, img *metadata.Image) {
	s.image.Store(img)
	s.shards.Apply(delta, img)
	for before, after := range delta.ChangedBrokers() {
		if before != nil && !before.Fenced && (after == nil || after.Fenced || after.Epoch != before.Epoch) {
			s.stateCalls.Interrupt(before.ID)
			s.deadLetters.Interrupt(before.ID)
		}
	}
	changed, deleted := false, false
	for topic := range delta.ChangedTopics() {
		changed, deleted = true, deleted || topic.New == nil
	}
	if deleted {
		s.shards.Tell(sharestate.TopicsDeleted{})
	}
	if changed {
		s.unloadMoved(img)
	}
	if delta.FeaturesChanged() && !s.Enabled() {
		s.closeSessions()
	}
}

// Enabled reports whether the cluster's share.version allows share groups.
func (s *Service) Enabled() bool {
	level, _ := s.image.Load().Feature(feature.Share)
	return level >= levelShareGroups
}

// lookUp returns a partition's metadata, or Kafka's error for an unknown one.
func lookUp(img *metadata.Image, id sharestate.Partition) (*metadata.Partition, error) {
	topic, ok := img.TopicByID(id.TopicID)
	if !ok {
		return nil, protocol.ErrUnknownTopicID
	}
	p, ok := topic.Partition(id.Index)
	if !ok {
		return nil, protocol.ErrUnknownTopicOrPartition
	}
	return p, nil
}

func (s *Service) exists(id sharestate.Partition) bool {
	_, err := lookUp(s.image.Load(), id)
	return err == nil
}

// prune deletes the records below an offset in a partition of __share_group_state.
func (s *Service) prune(index int32, offset int64) {
	topic, ok := s.image.Load().Topic(protocol.ShareGroupStateTopic)
	if !ok {
		return
	}
	p, ok := s.cfg.Replicas().Partition(topic.ID, index)
	if !ok || offset <= p.LogStartOffset() {
		return
	}
	if _, err := p.DeleteRecords(offset); err != nil && protocol.CodeOf(err) != protocol.ErrNotLeaderForPartition {
		s.log.Warn().Err(err).Int32("partition", index).Int64("offset", offset).Msg("failed to prune __share_group_state")
	}
}

// MisplacedGroups returns the sorted groups with state that is stored in another partition than its own.
func (s *Service) MisplacedGroups() (groups []string) {
	for _, text := range s.shards.MisplacedKeys() {
		key, _ := sharestate.ParseKey(text) // the machine has formatted it
		groups = append(groups, key.Group)
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}
