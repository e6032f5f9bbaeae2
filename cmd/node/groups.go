package node

import (
	"context"
	"strconv"

	"github.com/klamm/klamm/broker"
	brokerapi "github.com/klamm/klamm/broker/api"
	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/coordinator/group"
	cluster "github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/batch"
)

// newGroups makes the coordinator of groups; its Run belongs to the broker's
// background.
func (h *brokerHalf) newGroups() *coordinator.Coordinator {
	cfg := h.n.cfg.Groups
	machine := group.Config{
		InitialRebalanceDelay: cfg.InitialRebalanceDelay,
		MinSessionTimeout:     cfg.MinSessionTimeout,
		MaxSessionTimeout:     cfg.MaxSessionTimeout,
		MaxSize:               cfg.MaxSize,
		MaxMetadataBytes:      cfg.OffsetMetadataBytes,
		Retention:             cfg.OffsetsRetention,
		RetentionCheck:        cfg.OffsetsCheckInterval,
		Memory:                group.NewMemory(h.n.budget.GroupBytes),
		Broker:                &group.Broker{Image: h.groupImage.Load, Node: h.n.cfg.Node.ID, Static: h.configs.static},
		Rebalances:            &h.rebalances,
	}
	log := h.n.asked.With().Str("component", "group").Logger()
	return coordinator.New(coordinator.Config{
		Topic: protocol.OffsetsTopic,
		Node:  h.n.cfg.Node.ID,
		NewMachine: func(partition int32) coordinator.Machine {
			return group.NewMachine(machine, log.With().Int32("partition", partition).Logger())
		},
		Partition: func(topicID protocol.UUID, partition int32) (coordinator.Partition, bool) {
			p, ok := h.replicas.Partition(topicID, partition)
			return p, ok
		},
		CommitTimeout: cfg.CommitTimeout,
		LoadBytes:     cfg.LoadBytes,
		Codec:         batch.Codec(cfg.OffsetsCodec),
		Memory:        machine.Memory,
		MakeRoom: func(ctx context.Context, c *coordinator.Coordinator) {
			for _, call := range c.SubmitAll(group.MakeRoom{}) {
				_, _ = call.Wait(ctx) // the shard logs a failed append
			}
		},
	}, h.n.asked)
}

// internalTopics says how the topics of coordinators are created.
func (h *brokerHalf) internalTopics(create *brokerapi.AutoCreate) {
	cfg := h.n.cfg.Groups
	create.Internal(protocol.OffsetsTopic, brokerapi.InternalTopic{
		Partitions: cfg.OffsetsPartitions,
		Replicas:   cfg.OffsetsReplicas,
		Configs: map[string]string{
			"cleanup.policy":   "compact",
			"compression.type": "producer",
			"segment.bytes":    strconv.Itoa(int(cfg.OffsetsSegmentBytes)),
		},
	})
}

// applyGroups lets the coordinators follow the metadata, once the replicas have.
func (h *brokerHalf) applyGroups(delta *cluster.Delta, img *cluster.Image) {
	h.groupImage.Store(img)
	h.groups.Apply(delta, img)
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
	if len(created) > 0 && h.broker.Image().Offset() >= 0 {
		h.groups.Tell(group.TopicsCreated{Topics: created})
	}
	if len(deleted) > 0 {
		h.groups.Tell(group.TopicsDeleted{Topics: deleted})
	}
}

// retireGroups lets the rebalances end that are about to, and tells whether groups
// have members who will look for another coordinator. One that does not answer in
// time has a group with members.
func (h *brokerHalf) retireGroups(ctx context.Context) bool {
	moving := false
	for _, call := range h.groups.SubmitAll(group.Retire{}) {
		answer, err := call.Wait(ctx)
		members, _ := answer.(int)
		moving = moving || members > 0 || err != nil && ctx.Err() != nil
	}
	return moving
}

// serveGroups adds the coordinators to what the broker's listeners serve.
func (h *brokerHalf) serveGroups(cfg *broker.APIConfig) {
	cfg.InternalTopics = h.autoCreate
	if !h.n.cfg.Topics.AutoCreate {
		cfg.AutoCreate = nil
	}
	groups := brokerapi.NewGroups(h.broker, h.groups, h.n.asked)
	groups.Forward = h.requests
	groups.Disabled = map[string]bool{group.Consumer: h.n.cfg.Groups.DisableConsumer, group.Streams: h.n.cfg.Groups.DisableStreams}
	shares := h.shares.Handlers(groups, int(h.n.cfg.Broker.FetchMaxBytes), h.n.quotas)
	groups.Shares, cfg.Shares = shares, h.shares
	cfg.Groups = append(groups.APIs(), shares.APIs()...)
}
