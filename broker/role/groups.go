package role

import (
	"context"
	"strconv"

	brokerapi "github.com/klamm/klamm/broker/api"
	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/coordinator/group"
	"github.com/klamm/klamm/broker/internal/proof"
	"github.com/klamm/klamm/broker/replica"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// confirmedPartition is a partition of __consumer_offsets that implements coordinator.Confirmer. The
// other coordinators need none, because their clients cannot continue without writes.
type confirmedPartition struct {
	*replica.Partition
	controller *proof.Controller
	topicID    protocol.UUID
	index      int32
}

var (
	_ coordinator.Confirmer     = confirmedPartition{}
	_ coordinator.EpochAppender = confirmedPartition{}
)

func (p confirmedPartition) ConfirmLeader(ctx context.Context, epoch protocol.LeaderEpoch) error {
	return p.controller.Confirm(ctx, proof.Leadership{TopicID: p.topicID, Partition: p.index, Epoch: epoch})
}

// newGroups returns the group coordinator, and describes its topic to autoCreate.
func (s *services) newGroups() *coordinator.Coordinator {
	cfg := s.Config.Groups
	s.autoCreate.Internal(protocol.OffsetsTopic, brokerapi.InternalTopic{
		Partitions: cfg.OffsetsPartitions,
		Replicas:   cfg.OffsetsReplicas,
		Configs: map[string]string{
			"cleanup.policy":   "compact",
			"compression.type": "producer",
			"segment.bytes":    strconv.Itoa(int(cfg.OffsetsSegmentBytes)),
		},
	})
	machine := group.Config{
		InitialRebalanceDelay: cfg.InitialRebalanceDelay,
		MinSessionTimeout:     cfg.MinSessionTimeout,
		MaxSessionTimeout:     cfg.MaxSessionTimeout,
		MaxSize:               cfg.MaxSize,
		MaxMetadataBytes:      cfg.OffsetMetadataBytes,
		Retention:             cfg.OffsetsRetention,
		RetentionCheck:        cfg.OffsetsCheckInterval,
		Memory:                group.NewMemory(s.Budget.GroupBytes),
		Broker:                &group.Broker{Image: s.groupImage.Load, Node: s.Config.Node.ID, Static: s.configs.static},
		Rebalances:            &s.rebalances,
	}
	log := s.RequestLog.With().Str("component", "group").Logger()
	return coordinator.New(coordinator.Config{
		Topic: protocol.OffsetsTopic,
		Node:  s.Config.Node.ID,
		Tasks: &s.Tasks,
		NewMachine: func(partition int32) coordinator.Machine {
			groups := group.NewMachine(machine, log.With().Int32("partition", partition).Logger())
			groups.SetExpiryClock(s.ageClock.Now)
			if wrap := s.Simulation.Groups; wrap != nil {
				return wrap(groups)
			}
			return groups
		},
		Partition: func(topicID protocol.UUID, partition int32) (coordinator.Partition, bool) {
			p, ok := s.replicas.Partition(topicID, partition)
			return confirmedPartition{p, s.confirmations, topicID, partition}, ok
		},
		AskFollowers:  s.groupFollowers.Confirm,
		CommitTimeout: cfg.CommitTimeout,
		LoadBytes:     cfg.LoadBytes,
		Codec:         batch.Codec(cfg.OffsetsCodec),
		Memory:        machine.Memory,
		MakeRoom: func(ctx context.Context, c *coordinator.Coordinator) {
			for _, call := range c.SubmitAll(group.MakeRoom{}) {
				_, _ = call.Wait(ctx) // the shard logs a failed append
			}
		},
	}, s.RequestLog)
}

// applyGroups passes a metadata change to the group coordinator, after the replicas have applied
// it.
func (s *services) applyGroups(delta *metadata.Delta, img *metadata.Image, first bool) {
	s.groupImage.Store(img)
	s.groups.Apply(delta, img)
	created, deleted := make(map[string]struct{}), make(map[string]protocol.UUID)
	for topic := range delta.ChangedTopics() {
		switch {
		case topic.New == nil:
			deleted[topic.Name] = topic.ID
		case topic.Old == nil:
			created[topic.Name] = struct{}{}
		}
	}
	// The first delta after a start holds every topic, and none of them is new.
	if len(created) > 0 && !first {
		s.groups.Tell(group.TopicsCreated{Topics: created})
	}
	if len(deleted) > 0 {
		s.groups.Tell(group.TopicsDeleted{Topics: deleted})
	}
	if delta.ACLsChanged() {
		s.groups.Tell(group.ACLsChanged{})
	}
}

// retireGroups completes the rebalances that are about to end, and reports whether any group has
// members that will look for a new coordinator. A shard that does not respond in time counts as
// having members.
func (s *services) retireGroups(ctx context.Context) bool {
	moving := false
	for _, call := range s.groups.SubmitAll(proof.Event{Event: group.Retire{}, Level: proof.None}) {
		result, err := call.Wait(ctx)
		members, _ := result.(int)
		moving = moving || members > 0 || (err != nil && ctx.Err() != nil)
	}
	return moving
}
