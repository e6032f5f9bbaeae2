package group

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/internal/group/grouprecord"
	"github.com/klamm/klamm/broker/internal/group/topology"
	"github.com/klamm/klamm/internal/wire/explain"
	"github.com/klamm/klamm/protocol"
)

// StreamsHeartbeat gets a StreamsHeartbeatResult or an error. The caller has checked the
// request's form, and its topology with CheckTopology.
type StreamsHeartbeat struct {
	Request *kmsg.StreamsGroupHeartbeatRequest
	Client  Client
}

// StreamsHeartbeatResult is the reply to a StreamsHeartbeat.
type StreamsHeartbeatResult struct {
	Response *kmsg.StreamsGroupHeartbeatResponse
	// Create has the missing internal topics, which the caller creates for the client.
	Create []kmsg.CreateTopicsRequestTopic
}

func (t *turn) streamsHeartbeat(to coordinator.Token, e StreamsHeartbeat) {
	req := e.Request
	c := claim{to: to, member: req.MemberID, instance: req.InstanceID, epoch: req.MemberEpoch, owned: ownership{reported: req.ActiveTasks != nil}}
	var owned []grant
	for r, all := range [][]kmsg.TaskIDs{req.ActiveTasks, req.StandbyTasks, req.WarmupTasks} {
		for _, tasks := range all {
			owned = appendGrants(owned, role(r), tasks.SubtopologyID, tasks.Partitions, nil, 0)
		}
	}
	c.owned.units = newAssignment(owned)
	g, err := t.groupFor(req.Group, Streams, c.epoch)
	switch {
	case err != nil:
	case c.epoch < joinEpoch:
		t.leaveModern(g, c, func(t *turn) {
			g.noteShutdown(req)
			resp := kmsg.NewPtrStreamsGroupHeartbeatResponse()
			resp.MemberID, resp.MemberEpoch, resp.Status = req.MemberID, req.MemberEpoch, []kmsg.StreamsGroupHeartbeatResponseStatus{}
			t.reply(to, StreamsHeartbeatResult{Response: resp})
		})
	default:
		err = t.updateStreamsMember(g, c, e)
	}
	if err != nil {
		t.fail(to, err)
	}
}

// noteShutdown remembers the first member that asks all others to stop.
func (g *modernGroup) noteShutdown(req *kmsg.StreamsGroupHeartbeatRequest) {
	if req.ShutdownApplication && g.streams.shutdownBy == "" && len(g.members) > 0 {
		g.streams.shutdownBy = req.MemberID
	}
}

func (t *turn) updateStreamsMember(g *modernGroup, c claim, e StreamsHeartbeat) error {
	m, err := t.admit(g, c)
	if err != nil {
		return err
	}
	req, before, next := e.Request, *m, streamsSubscription(m.inheritedBy(c), e)
	changed, err := t.updateMember(g, m, &next)
	if err != nil {
		return err
	}
	// A static member's successor changes some fields without affecting the assignment.
	var cause *explain.Event
	if changed && (c.instance == nil || g.predecessors(m) == nil || !sameTaskInputs(&m.subscription, &next)) {
		cause = new(g.causeOfUpdate(m, &next))
	}
	state, err := t.topologyFor(g, req.Topology)
	if err != nil {
		return err
	}
	if err := t.updateStreamsEpoch(g, state, c.owned.units, cause); err != nil {
		return err
	}
	if delay := t.settingsOf(g).Streams.InitialDelay; len(g.members) == 0 && delay > 0 {
		t.afterAppend(func(t *turn) {
			t.modern[g.name].streams.starting = true
			t.delayAssignment(t.modern[g.name], delay)
		})
	}
	// The assignment that this heartbeat may start needs the offsets.
	t.afterAppend(func(t *turn) {
		g := t.modern[g.name]
		t.updateTaskOffsets(g, g.members[c.member], req)
	})
	t.advance(g.name, c, false, func(t *turn, g *modernGroup, m *modernMember) {
		g.noteShutdown(req)
		t.reply(c.to, t.streamsResult(g, m, &before, c.owned, req))
	})
	return nil
}

func streamsSubscription(s subscription, e StreamsHeartbeat) subscription {
	req := e.Request
	s = s.updated(e.Client, req.InstanceID, req.RackID, req.RebalanceTimeoutMillis)
	if req.Topology != nil {
		s.topologyEpoch = req.Topology.Epoch
	}
	if req.ProcessID != nil {
		s.process = *req.ProcessID
	}
	if endpoint := req.UserEndpoint; endpoint != nil {
		s.endpoint = &grouprecord.Endpoint{Host: endpoint.Host, Port: endpoint.Port}
	} else if req.MemberEpoch == joinEpoch {
		s.endpoint = nil
	}
	if req.ClientTags != nil {
		var tags []grouprecord.KeyValue
		for _, tag := range req.ClientTags {
			tags = append(tags, grouprecord.KeyValue{Key: tag.Key, Value: tag.Value})
		}
		s.tags = sortedPairs(tags)
	}
	return s
}

func sameTaskInputs(a, b *subscription) bool {
	return a.topologyEpoch == b.topologyEpoch && a.process == b.process && orEmpty(a.rack) == orEmpty(b.rack) && slices.Equal(a.tags, b.tags)
}

// topologyFor returns the group's streams state, with the first member's topology if it is new.
func (t *turn) topologyFor(g *modernGroup, supplied *kmsg.StreamsGroupHeartbeatRequestTopology) (*streamsState, error) {
	stored := g.streams.topology
	switch {
	case supplied == nil && stored == nil:
		return nil, protocol.Errorf(protocol.ErrUnknownMemberID, "Group %s has no topology; the member must rejoin.", g.name)
	case supplied == nil, stored != nil && supplied.Epoch < stored.Epoch:
		return &g.streams, nil
	}
	next := topologyOf(supplied)
	value := grouprecord.Encode(next)
	switch {
	case stored == nil && len(value) > maxMemberBytes:
		return nil, protocol.Errorf(protocol.ErrStreamsInvalidTopology, "The topology takes %d bytes, and the limit is %d.", len(value), maxMemberBytes)
	case stored == nil && !t.mayGrow(g.name, topologySize(len(value))):
		return nil, errMemoryLimit
	case stored == nil:
		t.add(g.record(grouprecord.TopologyKey, "", value))
		return &streamsState{topology: next, required: topology.Required(next)}, nil
	case !bytes.Equal(canonical(next), canonical(stored)):
		return nil, protocol.Errorf(protocol.ErrInvalidRequest,
			"Topology updates are not supported. Stop the application, and delete group %s or use another application.id.", g.name)
	}
	return &g.streams, nil
}

// updateStreamsEpoch is updateEpoch for a streams group. It also checks the tasks that the
// member claims to own.
func (t *turn) updateStreamsEpoch(g *modernGroup, state *streamsState, owned assignment, cause *explain.Event) error {
	layout, validated := t.layoutOf(state), int32(-1)
	if layout.Problem == nil {
		validated = state.topology.Epoch
		for _, task := range owned {
			if task.partition < 0 || task.partition >= layout.Tasks[task.source] {
				return protocol.Errorf(protocol.ErrInvalidRequest, "Task %s_%d does not exist in the topology.", task.source, task.partition)
			}
		}
	}
	configs := assignmentConfigs(t.settingsOf(g).Streams)
	switch {
	case cause != nil:
	case state.layoutHash != g.metadataHash, validated != g.streams.validatedEpoch:
		cause = &topicsChanged
	case !slices.Equal(configs, g.streams.configs):
		cause = &explain.Event{Cause: explain.ConfigChanged, Detail: "the settings for standby tasks changed"}
	default:
		return nil
	}
	t.startEpoch(g, g.streamsEpochRecord(g.epoch+1, state.layoutHash, validated, configs), *cause)
	return nil
}

func (t *turn) streamsResult(g *modernGroup, m, before *modernMember, owned ownership, req *kmsg.StreamsGroupHeartbeatRequest) StreamsHeartbeatResult {
	settings, layout := t.settingsOf(g).Streams, t.layoutOf(&g.streams)
	resp := &kmsg.StreamsGroupHeartbeatResponse{
		MemberID: m.id, MemberEpoch: m.epoch, HeartbeatIntervalMillis: t.heartbeatIntervalMs(g), Status: t.streamsStatus(g, m, req.Version),
		TaskOffsetIntervalMillis: int32(settings.TaskOffsetInterval.Milliseconds()), AcceptableRecoveryLag: settings.AcceptableRecoveryLag,
	}
	// A member repeats its tasks after an error, and may have missed the last change.
	changed := !m.assigned.sameUnits(before.assigned)
	missed := owned.reported && !owned.units.sameUnits(m.assigned)
	if changed || missed || req.MemberEpoch == joinEpoch {
		resp.ActiveTasks, resp.StandbyTasks, resp.WarmupTasks = m.assigned.taskIDs(active), m.assigned.taskIDs(standby), m.assigned.taskIDs(warmup)
	}
	if (changed && m.endpoint != nil) || !reflect.DeepEqual(m.endpoint, before.endpoint) {
		g.streams.endpointEpoch++
	}
	if resp.EndpointInformationEpoch = g.streams.endpointEpoch; resp.EndpointInformationEpoch != req.EndpointInformationEpoch {
		resp.PartitionsByUserEndpoint = t.partitionsByEndpoint(g)
	}
	return StreamsHeartbeatResult{resp, topicsToCreate(layout)}
}

func (a assignment) taskIDs(r role) []kmsg.TaskIDs {
	all := []kmsg.TaskIDs{}
	for source, grants := range a.bySource(r) {
		all = append(all, kmsg.TaskIDs{SubtopologyID: source, Partitions: grants.partitions()})
	}
	return all
}

func (t *turn) streamsStatus(g *modernGroup, m *modernMember, version int16) []kmsg.StreamsGroupHeartbeatResponseStatus {
	status := []kmsg.StreamsGroupHeartbeatResponseStatus{}
	add := func(code topology.StatusCode, format string, args ...any) {
		status = append(status, kmsg.StreamsGroupHeartbeatResponseStatus{StatusCode: int8(code), StatusDetail: fmt.Sprintf(format, args...)})
	}
	if epoch := g.streams.topology.Epoch; m.topologyEpoch < epoch {
		add(topology.StaleTopology, "The member has topology epoch %d, and the group has %d.", m.topologyEpoch, epoch)
	}
	if g.streams.starting {
		add(topology.AssignmentDelayed, "Assignment delayed due to the configured initial rebalance delay.")
	} else if !g.waitingUntil.IsZero() {
		add(topology.AssignmentDelayed, "Assignment delayed due to the configured assignment interval.")
	}
	if problem := t.layoutOf(&g.streams).Problem; problem != nil {
		add(problem.Code, "%s", problem.Detail)
	}
	if g.streams.shutdownBy != "" {
		add(topology.ShutdownApplication, "Member %s had a fatal error and asked the whole application to shut down.", g.streams.shutdownBy)
	}
	missing := slices.DeleteFunc(slices.Clone(t.settingsOf(g).Streams.RackTags), func(key string) bool { return m.tag(key) != nil })
	if len(missing) > 0 && version >= 1 {
		add(topology.MissingClientTags, "The member lacks the client tags %v, over which standby tasks are spread. Set client.tag.KEY for each.", missing)
	}
	return status
}

func (s *subscription) tag(key string) *string {
	if i := slices.IndexFunc(s.tags, func(tag grouprecord.KeyValue) bool { return tag.Key == key }); i >= 0 {
		return &s.tags[i].Value
	}
	return nil
}
