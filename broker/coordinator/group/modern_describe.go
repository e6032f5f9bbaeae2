package group

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/internal/group/grouprecord"
)

// DescribeModern gets a *kmsg.ConsumerGroupDescribeResponseGroup, or its counterpart for the
// Type Share or Streams, or an error.
type DescribeModern struct{ Group, Type string }

func (t *turn) describeModern(to coordinator.Token, e DescribeModern) {
	switch g, err := t.modernOf(e.Group, e.Type); {
	case err != nil:
		t.refuse(to, err)
	case g.kind == Share:
		t.reply(to, t.describeShare(g))
	case g.kind == Streams:
		t.reply(to, t.describeStreams(g))
	default:
		t.reply(to, t.describeConsumer(g))
	}
}

// namedPartitions leaves out topics that no longer exist.
func (t *turn) namedPartitions(a assignment) (topics []kmsg.AssignmentTopicPartition) {
	for source, grants := range a.bySource(active) {
		if topic, ok := t.cfg.Broker.Image().TopicByID(sourceTopic(source)); ok {
			topics = append(topics, kmsg.AssignmentTopicPartition{TopicID: topic.ID, Topic: topic.Name, Partitions: grants.partitions()})
		}
	}
	return topics
}

func (t *turn) describeConsumer(g *modernGroup) *kmsg.ConsumerGroupDescribeResponseGroup {
	r := &kmsg.ConsumerGroupDescribeResponseGroup{
		Group: g.name, State: string(g.currentState()), Epoch: g.epoch, AssignmentEpoch: g.assignmentEpoch, AssignorName: t.assignorOf(g, nil),
	}
	for _, m := range g.sortedMembers() {
		d := kmsg.ConsumerGroupDescribeResponseGroupMember{
			MemberID: m.id, InstanceID: m.instance, RackID: m.rack, MemberEpoch: m.epoch, ClientID: m.clientID, ClientHost: m.clientHost,
			SubscribedTopics: m.topics, SubscribedTopicRegex: new(m.pattern),
			Assignment:       kmsg.Assignment{TopicPartitions: t.namedPartitions(m.assigned.with(m.revoking))},
			TargetAssignment: kmsg.Assignment{TopicPartitions: t.namedPartitions(g.targets[m.id])},
		}
		if m.classic == nil {
			d.MemberType = 1
		}
		r.Members = append(r.Members, d)
	}
	return r
}

func (t *turn) describeShare(g *modernGroup) *kmsg.ShareGroupDescribeResponseGroup {
	r := &kmsg.ShareGroupDescribeResponseGroup{
		GroupID: g.name, GroupState: string(g.currentState()), GroupEpoch: g.epoch, AssignmentEpoch: g.assignmentEpoch, Assignor: t.assignorOf(g, nil),
	}
	for _, m := range g.sortedMembers() {
		d := kmsg.ShareGroupDescribeResponseGroupMember{
			MemberID: m.id, RackID: m.rack, MemberEpoch: m.epoch, ClientID: m.clientID, ClientHost: m.clientHost, SubscribedTopicNames: m.topics,
		}
		for _, topic := range t.namedPartitions(m.assigned) {
			d.Assignment.TopicPartitions = append(d.Assignment.TopicPartitions, kmsg.ShareGroupDescribeResponseGroupMemberAssignmentTopicPartition(topic))
		}
		r.Members = append(r.Members, d)
	}
	return r
}

func (t *turn) describeStreams(g *modernGroup) *kmsg.StreamsGroupDescribeResponseGroup {
	r := &kmsg.StreamsGroupDescribeResponseGroup{
		Group: g.name, State: string(g.currentState()), Epoch: g.epoch, AssignmentEpoch: g.assignmentEpoch, AssignorName: new("sticky"),
	}
	if g.streams.topology != nil {
		r.Topology = t.describeTopology(&g.streams)
	}
	tasks := func(a assignment) kmsg.StreamsAssignment {
		return kmsg.StreamsAssignment{ActiveTasks: a.taskIDs(active), StandbyTasks: a.taskIDs(standby), WarmupTasks: a.taskIDs(warmup)}
	}
	for _, m := range g.sortedMembers() {
		d := kmsg.StreamsGroupDescribeResponseGroupMember{
			MemberID: m.id, MemberEpoch: m.epoch, InstanceID: m.instance, RackID: m.rack, ClientID: m.clientID, ClientHost: m.clientHost,
			TopologyEpoch: m.topologyEpoch, ProcessID: m.process, TaskOffsets: m.taskOffsets, TaskEndOffsets: m.taskEnds,
			Assignment: tasks(m.assigned), TargetAssignment: tasks(g.targets[m.id]),
		}
		if m.endpoint != nil {
			d.UserEndpoint = &kmsg.StreamsGroupDescribeResponseGroupMemberUserEndpoint{Host: m.endpoint.Host, Port: m.endpoint.Port}
		}
		for _, tag := range m.tags {
			d.ClientTags = append(d.ClientTags, kmsg.StreamsGroupDescribeResponseGroupMemberClientTag{Key: tag.Key, Value: tag.Value})
		}
		r.Members = append(r.Members, d)
	}
	return r
}

// describeTopology has the actual partition counts once the group is ready.
func (t *turn) describeTopology(state *streamsState) *kmsg.StreamsGroupDescribeResponseGroupTopology {
	layout := t.layoutOf(state)
	internal := func(topics []grouprecord.InternalTopic) (all []kmsg.TopicInfo) {
		for _, topic := range topics {
			info := kmsg.TopicInfo{Topic: topic.Name, NumPartitions: topic.Partitions, ReplicationFactor: topic.ReplicationFactor}
			if layout.Problem == nil {
				info.NumPartitions = layout.Partitions[topic.Name]
			}
			for _, c := range topic.TopicConfigs {
				info.Configs = append(info.Configs, kmsg.TopicInfoConfig{Key: c.Key, Value: c.Value})
			}
			all = append(all, info)
		}
		return all
	}
	r := &kmsg.StreamsGroupDescribeResponseGroupTopology{Epoch: state.topology.Epoch, Subtopologies: []kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology{}}
	for _, s := range sortedSubtopologies(state.topology) {
		r.Subtopologies = append(r.Subtopologies, kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology{
			SubtopologyID: s.SubtopologyID, SourceTopics: sortedNames(s.SourceTopics), RepartitionSinkTopics: sortedNames(s.RepartitionSinkTopics),
			StateChangelogTopics: internal(s.StateChangelogTopics), RepartitionSourceTopics: internal(s.RepartitionSourceTopics),
		})
	}
	return r
}
