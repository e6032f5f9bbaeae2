package api

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/auth"
	"github.com/klamm/klamm/broker/controllerclient"
	"github.com/klamm/klamm/broker/coordinator/group"
	"github.com/klamm/klamm/broker/internal/group/topology"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

func (h *Groups) streamsHeartbeat(_ context.Context, req *server.Request) server.Answer {
	body, client := req.Body.(*kmsg.StreamsGroupHeartbeatRequest), origin(req)
	rights := &server.Request{Permissions: req.Permissions}
	var f validator
	if body.Topology != nil {
		f.err = group.CheckTopology(body.Topology)
	}
	f.requireMember(body.Group, body.MemberID, body.MemberEpoch, body.InstanceID, body.RackID)
	reports := body.ActiveTasks != nil
	f.require(reports == (body.StandbyTasks != nil) && reports == (body.WarmupTasks != nil), "A member must send all three types of tasks, or none.")
	f.require((body.MemberEpoch == 0) == (body.Topology != nil), "A member must send its topology when it joins, and only then.")
	if body.MemberEpoch == 0 {
		f.require(body.RebalanceTimeoutMillis != -1, "A joining member must send RebalanceTimeoutMs.")
		f.require(reports && len(body.ActiveTasks)+len(body.StandbyTasks)+len(body.WarmupTasks) == 0, "A joining member must send empty lists of tasks.")
	}
	dropTags(body.TaskOffsets)
	dropTags(body.TaskEndOffsets)
	event := group.StreamsHeartbeat{Request: body, Client: clientOf(req)}
	return h.submitHeartbeat(body, group.Streams, body.Group, f.err, event, func(ctx context.Context, reply any) kmsg.Response {
		result := reply.(group.StreamsHeartbeatResult)
		for i, status := range result.Response.Status {
			if status.StatusCode == int8(topology.MissingInternalTopics) {
				result.Response.Status[i].StatusDetail += h.createInternalTopics(ctx, result.Create, client, rights)
			}
		}
		return result.Response
	})
}

// internalTopicsWait is how long a heartbeat waits for the controller. The next one tries again.
const internalTopicsWait = 2 * time.Second

// createInternalTopics creates topics with the client's permissions. It returns a description of
// the failures, which Streams reports when it gives up.
func (h *Groups) createInternalTopics(ctx context.Context, topics []kmsg.CreateTopicsRequestTopic, client controllerclient.Origin, rights *server.Request) string {
	const shown = 3
	// As in Kafka, no topic is created unless the client may create all of them.
	if !rights.Allows(kmsg.ACLOperationCreate, kmsg.ACLResourceTypeCluster, auth.ClusterName) {
		var denied []string
		for _, t := range topics {
			if !rights.Authorize(kmsg.ACLOperationCreate, kmsg.ACLResourceTypeTopic, t.Topic) {
				denied = append(denied, t.Topic)
			}
		}
		if len(denied) > 0 {
			return "; Unauthorized to CREATE on topics " + strings.Join(denied[:min(len(denied), shown)], ", ") + "."
		}
	}
	reserver := mirrorstate.Reservations(h.images.Image())
	for _, t := range topics {
		if mirror := reserver(t.Topic); mirror != "" {
			return fmt.Sprintf("; Creation failed: %s matches the pattern of mirror %s. Promote its topics, or change the pattern.", t.Topic, mirror)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, internalTopicsWait)
	defer cancel()
	req := &kmsg.CreateTopicsRequest{Topics: topics, TimeoutMillis: int32(internalTopicsWait.Milliseconds())}
	req.Version = req.MaxVersion()
	resp, err := h.Forward.Forward(ctx, controllerclient.Wrap(req, client))
	created, ok := resp.(*kmsg.CreateTopicsResponse)
	if err != nil || !ok {
		return "; Creation failed: the controller did not respond."
	}
	var failed []string
	for _, t := range created.Topics {
		switch code := protocol.Error(t.ErrorCode); {
		case code == protocol.None, code == protocol.ErrTopicAlreadyExists:
		case t.ErrorMessage != nil:
			failed = append(failed, fmt.Sprintf("%s (%s)", t.Topic, *t.ErrorMessage))
		default:
			failed = append(failed, fmt.Sprintf("%s (%v)", t.Topic, code))
		}
	}
	if len(failed) > 0 {
		return "; Creation failed: " + strings.Join(failed[:min(len(failed), shown)], ", ") + "."
	}
	return ""
}

// updateTopologyDescription responds as Kafka does without a plugin to store descriptions.
func (h *Groups) updateTopologyDescription(_ context.Context, req *server.Request) server.Answer {
	return server.Answer{Response: refuseRequest(req.Body, protocol.Errorf(protocol.ErrUnsupportedVersion, "The broker does not store topology descriptions."))}
}

// dropTags removes unknown tagged fields. The group stores the offsets, and those fields would keep the
// whole request in memory.
func dropTags(offsets []kmsg.TaskOffset) {
	for i := range offsets {
		offsets[i].UnknownTags = kmsg.Tags{}
	}
}
