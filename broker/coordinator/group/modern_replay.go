package group

import (
	"cmp"
	"slices"

	"github.com/klamm/klamm/broker/internal/group/grouprecord"
)

// kindOf returns the type of group that a record belongs to.
func kindOf(t grouprecord.Type) string {
	switch {
	case t >= grouprecord.StreamsGroupKey:
		return Streams
	case t >= grouprecord.ShareMemberKey && t <= grouprecord.ShareStateKey:
		return Share
	}
	return Consumer
}

// replayModern applies a record of a modern group. After compaction the records of a group
// come in any order, so each value creates what it needs.
func (m *Machine) replayModern(key grouprecord.Key, value []byte) error {
	delete(m.superseded, key.Group)
	kind, g := kindOf(key.Type), m.modern[key.Group]
	exists := g != nil && g.kind == kind
	switch {
	case value == nil && !exists:
		return nil
	case value == nil && key.Type == keysOf[kind].group:
		m.removeModern(key.Group)
		m.keepOnlyOffsets(key.Group)
		return nil
	case value == nil:
		g.replayTombstone(key)
		g.maybeShrink()
		return nil
	case !exists:
		m.removeModern(key.Group)
		m.removeGroup(key.Group)
		g = newModernGroup(key.Group, kind, m.cfg.Memory)
		g.charge(modernGroupOverhead + len(g.name))
		m.modern[g.name] = g
	}
	defer g.maybeShrink()
	return g.replayValue(key, value)
}

func (m *Machine) removeModern(name string) {
	if g := m.modern[name]; g != nil {
		g.charge(-g.bytes)
		delete(m.modern, name)
	}
}

func (g *modernGroup) replayTombstone(key grouprecord.Key) {
	keys, m := keysOf[g.kind], g.members[key.Name]
	switch key.Type {
	case keys.member:
		if m != nil {
			g.indexUnits(m, -1)
			g.indexSubscription(m, -1)
			g.setTaskOffsets(m, nil, nil)
			delete(g.members, m.id)
		}
	case keys.current:
		if m != nil {
			g.setProgress(m.id, progress{epoch: leaveEpoch, previousEpoch: leaveEpoch})
		}
	case keys.target:
		g.setTarget(key.Name, nil)
		delete(g.targets, key.Name)
	case keys.targetEpoch:
		g.assignmentEpoch, g.assignedMs = -1, 0
	case grouprecord.ConsumerTopicsKey:
		g.hasTopicsRecord = false
	case grouprecord.RegexKey:
		g.setMatches(key.Name, nil)
		delete(g.matches, key.Name)
	case grouprecord.ShareStateKey:
		g.setShareState(&grouprecord.ShareState{})
	case grouprecord.TopologyKey:
		_ = g.setTopology(nil, 0) // only a topology can be invalid
	}
}

// replayWith passes a value to apply if it can be decoded.
func replayWith[T any](value []byte, apply func(*T)) error {
	v, err := grouprecord.Decode[T](value)
	if err == nil {
		apply(v)
	}
	return err
}

func (g *modernGroup) replayValue(key grouprecord.Key, value []byte) error {
	switch key.Type {
	case grouprecord.ConsumerGroupKey:
		return replayWith(value, func(v *grouprecord.ConsumerGroup) { g.epoch, g.metadataHash = v.Epoch, v.MetadataHash })
	case grouprecord.ShareGroupKey:
		return replayWith(value, func(v *grouprecord.ShareGroup) { g.epoch, g.metadataHash = v.Epoch, v.MetadataHash })
	case grouprecord.StreamsGroupKey:
		return replayWith(value, func(v *grouprecord.StreamsGroup) {
			g.epoch, g.metadataHash = v.Epoch, v.MetadataHash
			g.streams.validatedEpoch, g.streams.configs = v.ValidatedTopologyEpoch, sortedPairs(v.LastAssignmentConfigs)
			g.streams.storedDescription, g.streams.failedDescription = v.StoredDescriptionTopologyEpoch, v.FailedDescriptionTopologyEpoch
		})
	case keysOf[g.kind].targetEpoch:
		return replayWith(value, func(v *grouprecord.TargetEpoch) {
			g.assignmentEpoch, g.assignedMs = v.AssignmentEpoch, v.AssignmentTimestamp
		})
	case grouprecord.ConsumerTargetKey, grouprecord.ShareTargetKey:
		return replayWith(value, func(v *grouprecord.Target) { g.setTarget(key.Name, partitionsOf(v.TopicPartitions, 0)) })
	case grouprecord.StreamsTargetKey:
		return replayWith(value, func(v *grouprecord.StreamsTarget) {
			g.setTarget(key.Name, tasksOf(0, v.ActiveTasks, v.StandbyTasks, v.WarmupTasks))
		})
	case keysOf[g.kind].member:
		return g.replaySubscription(key.Name, value)
	case keysOf[g.kind].current:
		return g.replayProgress(key.Name, value)
	case grouprecord.RegexKey:
		return replayWith(value, func(v *grouprecord.Regex) { g.setMatches(key.Name, sortedNames(v.Topics)) })
	case grouprecord.ShareStateKey:
		return replayWith(value, g.setShareState)
	case grouprecord.TopologyKey:
		t, err := grouprecord.Decode[grouprecord.Topology](value)
		if err != nil {
			return err
		}
		return g.setTopology(t, len(value))
	}
	g.hasTopicsRecord = true
	return nil
}

func (g *modernGroup) replaySubscription(id string, value []byte) error {
	switch g.kind {
	case Streams:
		return replayWith(value, func(v *grouprecord.StreamsMember) {
			g.setSubscription(id, subscription{
				instance: v.InstanceID, rack: v.RackID, clientID: v.ClientID, clientHost: v.ClientHost, rebalanceTimeoutMs: v.RebalanceTimeoutMs,
				topologyEpoch: v.TopologyEpoch, process: v.ProcessID, endpoint: v.UserEndpoint, tags: sortedPairs(v.ClientTags),
			})
		})
	case Share:
		return replayWith(value, func(v *grouprecord.ShareMember) {
			g.setSubscription(id, subscription{rack: v.RackID, clientID: v.ClientID, clientHost: v.ClientHost, topics: sortedNames(v.SubscribedTopicNames)})
		})
	}
	return replayWith(value, func(v *grouprecord.ConsumerMember) {
		s := subscription{
			instance: v.InstanceID, rack: v.RackID, clientID: v.ClientID, clientHost: v.ClientHost, rebalanceTimeoutMs: v.RebalanceTimeoutMs,
			topics: sortedNames(v.SubscribedTopicNames), pattern: orEmpty(v.SubscribedTopicRegex), assignor: v.ServerAssignor,
		}
		if c := v.ClassicMemberMetadata; c != nil && len(c.SupportedProtocols) > 0 {
			s.classic = c
		}
		g.setSubscription(id, s)
	})
}

func (g *modernGroup) replayProgress(id string, value []byte) error {
	switch g.kind {
	case Streams:
		return replayWith(value, func(v *grouprecord.StreamsCurrent) {
			g.setProgress(id, progress{
				v.MemberEpoch, v.PreviousMemberEpoch, phase(v.State - 1),
				tasksOf(v.MemberEpoch, v.ActiveTasks, v.StandbyTasks, v.WarmupTasks),
				tasksOf(v.MemberEpoch, v.ActiveTasksPendingRevocation, v.StandbyTasksPendingRevocation, v.WarmupTasksPendingRevocation),
			})
		})
	case Share:
		return replayWith(value, func(v *grouprecord.ShareCurrent) {
			g.setProgress(id, progress{v.MemberEpoch, v.PreviousMemberEpoch, phase(v.State), partitionsOf(v.AssignedPartitions, 0), nil})
		})
	}
	return replayWith(value, func(v *grouprecord.ConsumerCurrent) {
		g.setProgress(id, progress{
			v.MemberEpoch, v.PreviousMemberEpoch, phase(v.State),
			partitionsOf(v.AssignedPartitions, v.MemberEpoch), partitionsOf(v.PartitionsPendingRevocation, v.MemberEpoch),
		})
	})
}

// partitionsOf reads partitions of a record. Those without an epoch get the member's.
func partitionsOf(topics []grouprecord.Partitions, memberEpoch int32) assignment {
	var grants []grant
	for _, t := range topics {
		grants = appendGrants(grants, active, topicSource(t.TopicID), t.Partitions, t.AssignmentEpochs, max(memberEpoch, 0))
	}
	return newAssignment(grants)
}

// tasksOf is partitionsOf for tasks, with one list per role.
func tasksOf(memberEpoch int32, byRole ...[]grouprecord.Tasks) assignment {
	var grants []grant
	for r, all := range byRole {
		for _, t := range all {
			grants = appendGrants(grants, role(r), t.SubtopologyID, t.Partitions, t.AssignmentEpochs, max(memberEpoch, 0))
		}
	}
	return newAssignment(grants)
}

func (g *modernGroup) ensureMember(id string) *modernMember {
	m := g.members[id]
	if m == nil {
		m = newModernMember(id)
		g.members[id] = m
		g.indexSubscription(m, 1)
	}
	m.changes++
	return m
}

func (g *modernGroup) setSubscription(id string, s subscription) {
	m := g.ensureMember(id)
	g.indexUnits(m, -1) // the process may change
	g.indexSubscription(m, -1)
	m.subscription = s
	g.indexSubscription(m, 1)
	g.indexUnits(m, 1)
}

func (g *modernGroup) setProgress(id string, p progress) {
	m := g.ensureMember(id)
	g.indexUnits(m, -1)
	m.progress = p
	g.indexUnits(m, 1)
}

func (g *modernGroup) setTarget(id string, a assignment) {
	g.charge((len(a) - len(g.targets[id])) * targetOverhead)
	g.targets[id] = a
}

func (g *modernGroup) setMatches(pattern string, topics []string) {
	g.charge(namesSize(topics) - namesSize(g.matches[pattern]))
	g.matches[pattern] = topics
}

// sortedNames returns a sorted copy without repetitions, or nil.
func sortedNames(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }

// sortedPairs is sortedNames for keys with values.
func sortedPairs(pairs []grouprecord.KeyValue) []grouprecord.KeyValue {
	sorted := slices.SortedStableFunc(slices.Values(pairs), func(a, b grouprecord.KeyValue) int { return cmp.Compare(a.Key, b.Key) })
	return slices.CompactFunc(sorted, func(a, b grouprecord.KeyValue) bool { return a.Key == b.Key })
}

func orEmpty(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}
