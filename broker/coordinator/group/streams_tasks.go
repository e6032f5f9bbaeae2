package group

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/group/assignor"
	"github.com/klamm/klamm/broker/internal/group/grouprecord"
	"github.com/klamm/klamm/config"
)

// assignmentConfigs returns the settings that an assignment depends on, as Kafka records them.
func assignmentConfigs(settings config.StreamsGroup) []grouprecord.KeyValue {
	configs := []grouprecord.KeyValue{{Key: "num.standby.replicas", Value: strconv.Itoa(settings.Standbys)}}
	if len(settings.RackTags) > 0 {
		configs = append(configs, grouprecord.KeyValue{Key: "rack.aware.assignment.tags", Value: strings.Join(settings.RackTags, ",")})
	}
	return configs
}

// planTasks plans for a streams group. A group that is not ready gets no tasks.
func (t *turn) planTasks(g *modernGroup, members []*modernMember) plan {
	settings := t.settingsOf(g).Streams
	var p plan
	var subtopologies []assignor.Subtopology
	if g.streams.isValidated() && t.layoutOf(&g.streams).Problem == nil {
		for _, s := range g.streams.topology.Subtopologies {
			tasks, stateful := g.streams.layout.Tasks[s.SubtopologyID], len(s.StateChangelogTopics) > 0
			subtopologies = append(subtopologies, assignor.Subtopology{ID: s.SubtopologyID, Tasks: tasks, Stateful: stateful})
			p.units += int(tasks)
		}
	}
	threads := make([]assignor.Thread, len(members))
	for i, m := range members {
		target := g.targets[m.id]
		threads[i] = assignor.Thread{Process: m.process, Active: target.forAssignor(active), Standby: target.forAssignor(standby)}
		for _, key := range settings.RackTags {
			threads[i].Racks = append(threads[i].Racks, orEmpty(m.tag(key)))
		}
		for _, o := range m.taskOffsets {
			threads[i].Stored = append(threads[i].Stored, assignor.State{Task: assignor.Partition{Source: o.SubtopologyID, Index: o.Partition}, Offset: o.Offset})
		}
	}
	p.run = func() []assignment { return fromAssignor(assignor.Tasks(subtopologies, threads, settings.Standbys)) }
	return p
}

// updateTaskOffsets keeps what a member reports about its local state. That is only a hint, so
// it is dropped at the memory limit.
func (t *turn) updateTaskOffsets(g *modernGroup, m *modernMember, req *kmsg.StreamsGroupHeartbeatRequest) {
	offsets, ends := m.taskOffsets, m.taskEnds
	if req.TaskOffsets != nil {
		offsets = req.TaskOffsets
	}
	if req.TaskEndOffsets != nil {
		ends = req.TaskEndOffsets
	}
	if (req.TaskOffsets != nil || req.TaskEndOffsets != nil) && t.mayGrow(g.name, taskOffsetsSize(offsets, ends)-taskOffsetsSize(m.taskOffsets, m.taskEnds)) {
		g.setTaskOffsets(m, offsets, ends)
	}
}

func (g *modernGroup) setTaskOffsets(m *modernMember, offsets, ends []kmsg.TaskOffset) {
	g.charge(taskOffsetsSize(offsets, ends) - taskOffsetsSize(m.taskOffsets, m.taskEnds))
	m.taskOffsets, m.taskEnds = offsets, ends
}

// partitionsByEndpoint tells members where to send interactive queries.
func (t *turn) partitionsByEndpoint(g *modernGroup) []kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint {
	sources := make(map[string][]string)
	for _, topic := range slices.Sorted(maps.Keys(g.streams.readers)) {
		sources[g.streams.readers[topic]] = append(sources[g.streams.readers[topic]], topic)
	}
	each := func(m *modernMember, r role, add func(topic string, partitions []int32)) {
		for subtopology, tasks := range m.assigned.bySource(r) {
			for _, topic := range sources[subtopology] {
				count := int32(partitionCount(t.cfg.Broker.Image(), []string{topic}))
				add(topic, slices.DeleteFunc(tasks.partitions(), func(p int32) bool { return p >= count }))
			}
		}
	}
	all := []kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint{}
	for _, m := range g.sortedMembers() {
		if m.endpoint == nil {
			continue
		}
		e := kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint{UserEndpoint: kmsg.Endpoint{Host: m.endpoint.Host, Port: m.endpoint.Port}}
		each(m, active, func(topic string, partitions []int32) {
			e.ActivePartitions = append(e.ActivePartitions, kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointActivePartition{Topic: topic, Partitions: partitions})
		})
		each(m, standby, func(topic string, partitions []int32) {
			e.StandbyPartitions = append(e.StandbyPartitions, kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointStandbyPartition{Topic: topic, Partitions: partitions})
		})
		all = append(all, e)
	}
	return all
}
