package group

import (
	"errors"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/internal/group/grouprecord"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/wire/explain"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

func (m *Machine) consumerSettings(name string) config.ConsumerGroup {
	if g := m.modern[name]; g != nil {
		return m.settingsOf(g).Consumer
	}
	return Settings(m.cfg.Broker.Image(), m.cfg.Broker.Node, m.cfg.Broker.Static, name).Consumer
}

// deleteClassic writes the tombstone of a classic group that a modern group replaces. Its waiting
// members are told to join again.
func (t *turn) deleteClassic(g *group) {
	t.add(groupTombstone(g.name))
	t.afterAppend(func(t *turn) {
		for _, m := range g.members {
			t.answerJoin(g, m, joinError(m.id, protocol.ErrRebalanceInProgress))
			t.answerSync(m, syncError(protocol.ErrRebalanceInProgress))
		}
		t.cancel(joinKey(g.name))
		t.cancel(syncKey(g.name))
		t.timer("offsets "+g.name, 0, rewriteOffsets{g.name})
	})
}

// replaceEmptyClassic deletes an empty classic group, and returns the modern group that takes its
// name. That group continues at the classic group's generation.
//
// Kafka starts the epochs again. We do not, because only the member ID and the epoch fence a
// commit, and a modern group admits a former member with its old ID. If that member reached one of
// its old epochs again, a delayed commit could overwrite the offset of a later owner.
func (t *turn) replaceEmptyClassic(old *group, kind string) *modernGroup {
	t.deleteClassic(old)
	g := newModernGroup(old.name, kind, t.cfg.Memory)
	if old.generation > firstEpoch {
		// Members that join before the first assignment get the assignment epoch.
		g.epoch, g.assignmentEpoch = old.generation, old.generation
		t.add(g.epochRecord(g.epoch, g.metadataHash), g.targetEpochRecord(g.assignmentEpoch, 0))
	}
	return g
}

// replaceEmptyModern is the reverse of replaceEmptyClassic. The classic group's record is in the
// same batch as the tombstones, so that a change of the coordinator cannot lose the epoch.
func (t *turn) replaceEmptyModern(old *modernGroup) {
	t.add(old.tombstones()...)
	t.add(groupRecord(&group{name: old.name, generation: old.epoch, sinceMs: nowMs(t.now)}, nil))
}

// rewriteOffsets repeats a converted group's offsets behind its classic tombstone, at which
// release 2a640a9 drops them. That release may still become the coordinator during an upgrade.
type rewriteOffsets struct{ group string }

func (t *turn) rewriteOffsets(name string) {
	t.out.Split = true
	for tp, o := range t.offsets.sorted(name) {
		if !t.pending.has(name, tp.Topic, tp.Partition) { // a later record would supersede it
			t.add(offsetRecord(name, tp.Topic, tp.Partition, o))
		}
	}
}

// upgrade converts a classic group with members into a consumer group in one batch, and then
// calls then. The members keep their partitions, and their generation becomes their epoch.
func (t *turn) upgrade(to coordinator.Token, old *group, then func(*turn)) {
	members, err := t.upgradedMembers(old)
	if err != nil {
		t.refuse(to, protocol.Errorf(protocol.ErrGroupIDNotFound, "Classic group %s cannot become a consumer group: %v.", old.name, err))
		return
	}
	g := newModernGroup(old.name, Consumer, t.cfg.Memory)
	t.deleteClassic(old)
	var topics []string
	for _, m := range members {
		t.add(g.memberRecord(m.id, &m.subscription))
		topics = append(topics, m.topics...)
	}
	t.add(g.epochRecord(old.generation, t.metadataHash(t.cfg.Broker.Image(), sortedNames(topics))))
	for _, m := range members {
		t.add(g.targetRecord(m.id, m.assigned))
	}
	t.add(g.targetEpochRecord(old.generation, 0))
	for _, m := range members {
		t.add(g.progressRecord(m.id, m.progress))
	}
	t.step(to, func(t *turn) {
		t.resumeModern(t.modern[g.name])
		t.recordEvent(g.name, explain.Event{Cause: explain.ProtocolChanged, Detail: "from classic to consumer"})
		t.log.Info().Str("group", g.name).Msg("upgraded a classic group to a consumer group")
		then(t)
	})
}

func (t *turn) upgradedMembers(old *group) ([]*modernMember, error) {
	switch settings := t.consumerSettings(old.name); {
	case !settings.Upgrade:
		return nil, errors.New("group.consumer.migration.policy forbids it")
	case old.protocolType != consumerType:
		return nil, errors.New("its members are not consumers")
	case len(old.members) > settings.MaxSize:
		return nil, errors.New("it exceeds group.consumer.max.size")
	}
	var members []*modernMember
	owners := counts[unit]{}
	for _, from := range old.members {
		var subscribed kmsg.ConsumerMemberMetadata
		var held kmsg.ConsumerMemberAssignment
		if len(from.protocols) == 0 || subscribed.ReadFrom(from.protocols[0].Metadata) != nil || (len(from.assignment) > 0 && held.ReadFrom(from.assignment) != nil) {
			return nil, errors.New("a subscription or assignment is malformed")
		}
		if len(held.UserData) > 0 {
			return nil, errors.New("its assignor keeps data in the assignment; switch to a built-in assignor first")
		}
		m := newModernMember(from.id)
		m.subscription = classicSubscription(subscription{}, Client{from.clientID, from.clientHost}, &subscribed, &kmsg.JoinGroupRequest{
			InstanceID: from.instance, SessionTimeoutMillis: from.sessionTimeoutMs, RebalanceTimeoutMillis: from.rebalanceTimeoutMs, Protocols: from.protocols,
		})
		var grants []grant
		for _, topic := range held.Topics {
			grants = appendNamed(grants, t.cfg.Broker.Image(), topic.Topic, topic.Partitions, old.generation)
		}
		m.progress = progress{epoch: old.generation, previousEpoch: old.generation, assigned: newAssignment(grants)}
		for _, g := range m.assigned {
			owners.add(g.unit, 1)
			if owners[g.unit] > 1 {
				return nil, errors.New("its assignor gives a partition to several members")
			}
		}
		members = append(members, m)
	}
	return members, nil
}

// appendNamed is appendGrants for a topic that may no longer exist.
func appendNamed(grants []grant, img *metadata.Image, name string, partitions []int32, epoch int32) []grant {
	if topic, ok := img.Topic(name); ok {
		return appendGrants(grants, active, topicSource(topic.ID), partitions, nil, epoch)
	}
	return grants
}

var downgradeEvent = explain.Event{Cause: explain.ProtocolChanged, Detail: "from consumer to classic"}

// maybeDowngrade converts a consumer group that has only classic members into a classic group of
// the given generation, and rebalances it. It calls then in any case, because the members are
// also served without the conversion.
func (t *turn) maybeDowngrade(g *modernGroup, generation int32, then func(*turn)) {
	if len(g.members) == 0 || len(g.members) > t.cfg.MaxSize || g.hasMember(func(m *modernMember) bool { return m.classic == nil }) ||
		!t.settingsOf(g).Consumer.Downgrade {
		then(t)
		return
	}
	members := g.sortedMembers()
	draft := newGroup(g.name, NewMemory(math.MaxInt64))
	for _, m := range members {
		draft.add(&member{
			id: m.id, instance: m.instance, clientID: m.clientID, clientHost: m.clientHost, protocols: joinProtocols(m.classic),
			rebalanceTimeoutMs: m.rebalanceTimeoutMs, sessionTimeoutMs: m.classic.SessionTimeoutMs,
			assignment: classicAssignment(t.cfg.Broker.Image(), m, m.assigned.with(m.revoking)),
		}, consumerType)
	}
	draft.generation, draft.protocol, draft.sinceMs = generation, new(draft.selectProtocol()), nowMs(t.now)
	t.add(g.tombstones()...)
	t.add(groupRecord(draft, func(m *member) []byte { return m.assignment }))
	t.then(func(t *turn, err error) {
		if err == nil {
			classic := t.groups[g.name]
			for _, m := range members {
				t.clearDeadline(g, m)
			}
			for _, m := range classic.members {
				t.session(classic, m)
			}
			t.recordEvent(g.name, downgradeEvent)
			t.log.Info().Str("group", g.name).Msg("downgraded a consumer group to a classic group")
			t.prepareRebalance(classic)
		}
		then(t)
	})
}

func (g *modernGroup) hasMember(match func(*modernMember) bool) bool {
	for _, m := range g.members {
		if match(m) {
			return true
		}
	}
	return false
}

// classicSubscription applies a classic member's JoinGroup.
func classicSubscription(s subscription, client Client, subscribed *kmsg.ConsumerMemberMetadata, req *kmsg.JoinGroupRequest) subscription {
	if orEmpty(subscribed.Rack) == "" {
		subscribed.Rack = nil
	}
	s = s.updated(client, req.InstanceID, subscribed.Rack, req.RebalanceTimeoutMillis)
	s.topics, s.pattern, s.classic = sortedNames(subscribed.Topics), "", &grouprecord.ClassicMember{SessionTimeoutMs: req.SessionTimeoutMillis}
	for _, p := range req.Protocols {
		s.classic.SupportedProtocols = append(s.classic.SupportedProtocols, grouprecord.ClassicProtocol{Name: p.Name, Metadata: p.Metadata})
	}
	return s
}

func joinProtocols(c *grouprecord.ClassicMember) (protocols []kmsg.JoinGroupRequestProtocol) {
	for _, p := range c.SupportedProtocols {
		protocols = append(protocols, kmsg.JoinGroupRequestProtocol{Name: p.Name, Metadata: p.Metadata})
	}
	return protocols
}

// newestConsumerProtocol is the newest version of a classic consumer's assignment.
const newestConsumerProtocol = 3

// classicAssignment encodes partitions in the version of a classic member's subscription.
func classicAssignment(img *metadata.Image, m *modernMember, a assignment) []byte {
	var subscribed kmsg.ConsumerMemberMetadata
	_ = subscribed.ReadFrom(m.classic.SupportedProtocols[0].Metadata) // checked at the join
	held := kmsg.ConsumerMemberAssignment{Version: min(max(subscribed.Version, 0), newestConsumerProtocol)}
	for source, grants := range a.bySource(active) {
		if topic, ok := img.TopicByID(sourceTopic(source)); ok {
			held.Topics = append(held.Topics, kmsg.ConsumerMemberAssignmentTopic{Topic: topic.Name, Partitions: grants.partitions()})
		}
	}
	return held.AppendTo(nil)
}
