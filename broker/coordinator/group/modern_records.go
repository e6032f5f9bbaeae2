package group

import (
	"maps"
	"slices"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/internal/group/grouprecord"
)

// keyTypes are the types of the five records that each modern protocol has.
type keyTypes struct{ group, member, targetEpoch, target, current grouprecord.Type }

var keysOf = map[string]keyTypes{
	Consumer: {grouprecord.ConsumerGroupKey, grouprecord.ConsumerMemberKey, grouprecord.ConsumerTargetEpochKey, grouprecord.ConsumerTargetKey, grouprecord.ConsumerCurrentKey},
	Share:    {grouprecord.ShareGroupKey, grouprecord.ShareMemberKey, grouprecord.ShareTargetEpochKey, grouprecord.ShareTargetKey, grouprecord.ShareCurrentKey},
	Streams:  {grouprecord.StreamsGroupKey, grouprecord.StreamsMemberKey, grouprecord.StreamsTargetEpochKey, grouprecord.StreamsTargetKey, grouprecord.StreamsCurrentKey},
}

// record returns a record of the group; a nil value makes a tombstone.
func (g *modernGroup) record(kind grouprecord.Type, name string, value []byte) coordinator.Record {
	return coordinator.Record{Key: grouprecord.Key{Type: kind, Group: g.name, Name: name}.Encode(), Value: value}
}

// epochRecord keeps the other inputs of a streams group's assignment.
func (g *modernGroup) epochRecord(epoch int32, hash int64) coordinator.Record {
	switch g.kind {
	case Streams:
		return g.streamsEpochRecord(epoch, hash, g.streams.validatedEpoch, g.streams.configs)
	case Share:
		return g.record(grouprecord.ShareGroupKey, "", grouprecord.Encode(&grouprecord.ShareGroup{Epoch: epoch, MetadataHash: hash}))
	}
	return g.record(grouprecord.ConsumerGroupKey, "", grouprecord.Encode(&grouprecord.ConsumerGroup{Epoch: epoch, MetadataHash: hash}))
}

func (g *modernGroup) streamsEpochRecord(epoch int32, hash int64, validatedEpoch int32, configs []grouprecord.KeyValue) coordinator.Record {
	return g.record(grouprecord.StreamsGroupKey, "", grouprecord.Encode(&grouprecord.StreamsGroup{
		Epoch: epoch, MetadataHash: hash, ValidatedTopologyEpoch: validatedEpoch, LastAssignmentConfigs: configs,
		StoredDescriptionTopologyEpoch: g.streams.storedDescription, FailedDescriptionTopologyEpoch: g.streams.failedDescription,
	}))
}

func (g *modernGroup) memberRecord(id string, s *subscription) coordinator.Record {
	var value []byte
	switch g.kind {
	case Streams:
		value = grouprecord.Encode(&grouprecord.StreamsMember{
			InstanceID: s.instance, RackID: s.rack, ClientID: s.clientID, ClientHost: s.clientHost, RebalanceTimeoutMs: s.rebalanceTimeoutMs,
			TopologyEpoch: s.topologyEpoch, ProcessID: s.process, UserEndpoint: s.endpoint, ClientTags: s.tags,
		})
	case Share:
		value = grouprecord.Encode(&grouprecord.ShareMember{RackID: s.rack, ClientID: s.clientID, ClientHost: s.clientHost, SubscribedTopicNames: s.topics})
	default:
		value = grouprecord.Encode(&grouprecord.ConsumerMember{
			InstanceID: s.instance, RackID: s.rack, ClientID: s.clientID, ClientHost: s.clientHost, RebalanceTimeoutMs: s.rebalanceTimeoutMs,
			SubscribedTopicNames: s.topics, SubscribedTopicRegex: &s.pattern, ServerAssignor: s.assignor, ClassicMemberMetadata: s.classic,
		})
	}
	return g.record(keysOf[g.kind].member, id, value)
}

func (g *modernGroup) targetEpochRecord(epoch int32, assignedMs int64) coordinator.Record {
	return g.record(keysOf[g.kind].targetEpoch, "", grouprecord.Encode(&grouprecord.TargetEpoch{AssignmentEpoch: epoch, AssignmentTimestamp: assignedMs}))
}

func (g *modernGroup) targetRecord(id string, a assignment) coordinator.Record {
	if g.kind == Streams {
		return g.record(grouprecord.StreamsTargetKey, id, grouprecord.Encode(&grouprecord.StreamsTarget{
			ActiveTasks: a.recordTasks(active, false), StandbyTasks: a.recordTasks(standby, false), WarmupTasks: a.recordTasks(warmup, false),
		}))
	}
	return g.record(keysOf[g.kind].target, id, grouprecord.Encode(&grouprecord.Target{TopicPartitions: a.recordPartitions(false)}))
}

func (g *modernGroup) progressRecord(id string, p progress) coordinator.Record {
	var value []byte
	switch g.kind {
	case Streams:
		value = grouprecord.Encode(&grouprecord.StreamsCurrent{
			MemberEpoch: p.epoch, PreviousMemberEpoch: p.previousEpoch, State: int8(p.phase) + 1,
			ActiveTasks: p.assigned.recordTasks(active, true), ActiveTasksPendingRevocation: p.revoking.recordTasks(active, true),
			StandbyTasks: p.assigned.recordTasks(standby, false), StandbyTasksPendingRevocation: p.revoking.recordTasks(standby, false),
			WarmupTasks: p.assigned.recordTasks(warmup, false), WarmupTasksPendingRevocation: p.revoking.recordTasks(warmup, false),
		})
	case Share:
		value = grouprecord.Encode(&grouprecord.ShareCurrent{
			MemberEpoch: p.epoch, PreviousMemberEpoch: p.previousEpoch, State: int8(p.phase), AssignedPartitions: p.assigned.recordPartitions(false),
		})
	default:
		value = grouprecord.Encode(&grouprecord.ConsumerCurrent{
			MemberEpoch: p.epoch, PreviousMemberEpoch: p.previousEpoch, State: int8(p.phase),
			AssignedPartitions: p.assigned.recordPartitions(true), PartitionsPendingRevocation: p.revoking.recordPartitions(true),
		})
	}
	return g.record(keysOf[g.kind].current, id, value)
}

func (a assignment) recordPartitions(withEpochs bool) (topics []grouprecord.Partitions) {
	for source, grants := range a.bySource(active) {
		topic := grouprecord.Partitions{TopicID: sourceTopic(source), Partitions: grants.partitions()}
		if withEpochs {
			topic.AssignmentEpochs = grants.epochs()
		}
		topics = append(topics, topic)
	}
	return topics
}

func (a assignment) recordTasks(r role, withEpochs bool) (all []grouprecord.Tasks) {
	for source, grants := range a.bySource(r) {
		tasks := grouprecord.Tasks{SubtopologyID: source, Partitions: grants.partitions()}
		if withEpochs {
			tasks.AssignmentEpochs = grants.epochs()
		}
		all = append(all, tasks)
	}
	return all
}

// memberTombstones deletes a member. Kafka loads tombstones only in the order of this function
// and the next.
func (g *modernGroup) memberTombstones(id string) []coordinator.Record {
	keys := keysOf[g.kind]
	return []coordinator.Record{g.record(keys.current, id, nil), g.record(keys.target, id, nil), g.record(keys.member, id, nil)}
}

// tombstones deletes all records of the group, but not its offsets.
func (g *modernGroup) tombstones() (records []coordinator.Record) {
	keys, members := keysOf[g.kind], slices.Sorted(maps.Keys(g.members))
	remove := func(kind grouprecord.Type, names ...string) {
		for _, name := range names {
			records = append(records, g.record(kind, name, nil))
		}
	}
	remove(keys.current, members...)
	remove(keys.target, slices.Sorted(maps.Keys(g.targets))...)
	remove(keys.targetEpoch, "")
	remove(keys.member, members...)
	switch g.kind {
	case Consumer:
		remove(grouprecord.RegexKey, slices.Sorted(maps.Keys(g.matches))...)
		remove(grouprecord.ConsumerTopicsKey, "")
	case Share:
		remove(grouprecord.ShareStateKey, "")
	}
	remove(keys.group, "")
	if g.kind == Streams {
		remove(grouprecord.TopologyKey, "")
	}
	return records
}
