package txn

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/rs/zerolog"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/internal/peer"
	"github.com/klamm/klamm/broker/internal/statelimit"
	"github.com/klamm/klamm/broker/internal/txn/txnstate"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/protocol"
)

// ProducerIDs hands out producer IDs.
type ProducerIDs interface {
	// TryNext returns an ID if one is available without waiting.
	TryNext() (int64, bool)
	// Wait returns when one is.
	Wait(ctx context.Context) error
}

// Config is what a Service is made from.
type Config struct {
	config.Transactions
	Node protocol.NodeID
	// OffsetsPartitions is the size that __consumer_offsets will have, until it exists.
	OffsetsPartitions int32
	// MemoryBytes limits the state of the coordinator.
	MemoryBytes int64
	// Tasks, if set, gets the failures of background work.
	Tasks *failure.Board

	// Replicas is first called by Run or Apply.
	Replicas    func() *replica.Manager
	Groups      *coordinator.Coordinator
	ProducerIDs ProducerIDs
	Dial        peer.Dial
	// CatchUp waits until Apply has seen all that the controller has committed.
	CatchUp func(context.Context) error
}

// Service is a broker's transaction coordinator, and its partitions' link to all coordinators.
type Service struct {
	cfg Config
	log zerolog.Logger
	// image is at least as new as the leadership of every shard. The broker's own image is
	// published later, and a marker must not be dropped for a topic that is merely new.
	image atomic.Pointer[metadata.Image]
	// verifies is transaction.partition.verification.enable.
	verifies atomic.Bool
	attempts atomic.Uint64
	// committedOffsets is set by the first CommitOffsets that succeeds.
	committedOffsets atomic.Bool

	shards        *coordinator.Coordinator
	markers       *markerSender
	verifications *peer.Batcher[string, *verification]
	senders       markerSenders
	support       *support
	overdue       overdue
	counters      counters
}

// New returns a service that does nothing until Run and Apply are called.
func New(cfg Config, log zerolog.Logger) *Service {
	s := &Service{cfg: cfg, log: log.With().Str("component", "transaction").Logger()}
	s.image.Store(metadata.Empty())
	s.verifies.Store(true)
	s.markers, s.support = newMarkerSender(s), newSupport(s)
	s.verifications = peer.NewBatcher(cfg.Dial, s.sendVerifications)
	machine := txnstate.Config{
		Expiration: cfg.IDExpiration, ExpirationCheck: cfg.IDExpirationCheck, CompletionWait: cfg.ConcurrentWait,
		Memory: statelimit.New(cfg.MemoryBytes),
		Image:  s.image.Load,
		Level: func() int16 {
			level, _ := s.image.Load().Feature(feature.Transaction)
			return level
		},
		NextProducerID: cfg.ProducerIDs.TryNext,
		WriteMarkers:   s.markers.send,
	}
	s.shards = coordinator.New(coordinator.Config{
		Topic: protocol.TransactionStateTopic, Node: cfg.Node, LoadBytes: cfg.LoadBytes, Loaded: s.counters.loaded,
		Tasks: cfg.Tasks, Memory: machine.Memory, MakeRoom: s.idleIDEvictor(machine.Memory),
		NewMachine: func(partition int32) coordinator.Machine {
			own := machine
			own.Partition = partition
			return txnstate.NewMachine(own, s.log.With().Int32("partition", partition).Logger())
		},
		Partition: func(topicID protocol.UUID, partition int32) (coordinator.Partition, bool) {
			return cfg.Replicas().Partition(topicID, partition)
		},
	}, log)
	return s
}

// Run does the background work until ctx ends.
func (s *Service) Run(ctx context.Context) error {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	for _, run := range []func(context.Context){s.markers.batcher.Run, s.markers.runRetries, s.verifications.Run, s.support.run, s.runOverdue} {
		tasks.Go(func() { run(ctx) })
	}
	return s.shards.Run(ctx)
}

// Apply follows the metadata. It is called in order, after the replicas and the group
// coordinator have followed, and does not block.
func (s *Service) Apply(delta *metadata.Delta, img *metadata.Image) {
	s.image.Store(img)
	s.shards.Apply(delta, img)
	for before, after := range delta.ChangedBrokers() {
		s.support.invalidate()
		if before != nil && !before.Fenced && (after == nil || after.Fenced || after.Epoch != before.Epoch) {
			s.markers.batcher.Interrupt(before.ID)
			s.verifications.Interrupt(before.ID)
		}
	}
	s.markers.endBackoffs(delta, img)
}

// SetVerification sets transaction.partition.verification.enable.
func (s *Service) SetVerification(enabled bool) { s.verifies.Store(enabled) }

// partitionOf returns the partition of a coordinator's topic that holds key, or −1 if the
// topic does not exist.
func (s *Service) partitionOf(topic, key string) int32 {
	t, ok := s.image.Load().Topic(topic)
	if !ok {
		return -1
	}
	return coordinator.PartitionOf(key, t.NumPartitions())
}

// coordinatorOf returns the broker that coordinates a transactional ID, or NoNode.
func (s *Service) coordinatorOf(id string) protocol.NodeID {
	tp := protocol.TopicPartition{Topic: protocol.TransactionStateTopic, Partition: s.partitionOf(protocol.TransactionStateTopic, id)}
	if p, ok := s.image.Load().Partition(tp); ok {
		return p.Leader
	}
	return protocol.NoNode
}

// OffsetsPartition returns the partition that holds a group's offsets.
func (s *Service) OffsetsPartition(group string) protocol.TopicPartition {
	partition := s.partitionOf(protocol.OffsetsTopic, group)
	if partition < 0 {
		partition = coordinator.PartitionOf(group, int(s.cfg.OffsetsPartitions))
	}
	return protocol.TopicPartition{Topic: protocol.OffsetsTopic, Partition: partition}
}

// replica returns this broker's replica of a partition.
func (s *Service) replica(tp protocol.TopicPartition) (*replica.Partition, bool) {
	topic, ok := s.image.Load().Topic(tp.Topic)
	if !ok {
		return nil, false
	}
	return s.cfg.Replicas().Partition(topic.ID, tp.Partition)
}

// MisplacedKeys returns the transactional IDs that are stored in another partition than theirs.
func (s *Service) MisplacedKeys() []string { return s.shards.MisplacedKeys() }
