package api

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"strings"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/coordinator/group"
	"github.com/klamm/klamm/broker/internal/proof"
	"github.com/klamm/klamm/internal/base/clientregexp"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// groupShards routes a group's events to its partition of __consumer_offsets.
// *coordinator.Coordinator implements it.
type groupShards interface {
	Submit(partition int32, event any) *coordinator.Call
	SubmitAll(event any) []*coordinator.Call
}

// Groups handles group requests. It submits them to the group's coordinator in order of arrival,
// and waits on the connection's writer.
type Groups struct {
	// Forward creates the internal topics of streams groups, and Shares keeps the state of share
	// groups. APIs leaves out the protocol whose field is nil.
	Forward Forwarder
	Shares  ShareState
	// Disabled has the types of groups that group.coordinator.rebalance.protocols omits.
	Disabled map[string]bool

	images imageSource
	shards groupShards
	log    zerolog.Logger
	// patterns limits the parsing of subscribed patterns.
	patterns clientregexp.Queue
}

// NewGroups returns the handlers for the coordinators on this broker.
func NewGroups(images imageSource, shards groupShards, log zerolog.Logger) *Groups {
	return &Groups{images: images, shards: shards, log: log}
}

// APIs returns the handlers' entries for a server.
func (h *Groups) APIs() []server.API {
	apis := []server.API{
		server.Serve(kmsg.JoinGroup, h.join),
		server.Serve(kmsg.SyncGroup, h.sync),
		server.Serve(kmsg.Heartbeat, h.heartbeat),
		server.Serve(kmsg.LeaveGroup, h.leave),
		server.Serve(kmsg.DescribeGroups, h.describe),
		server.Serve(kmsg.ListGroups, h.list),
		server.Serve(kmsg.DeleteGroups, h.delete),
		server.Serve(kmsg.OffsetCommit, h.commit),
		server.Serve(kmsg.OffsetFetch, h.fetch),
		server.Serve(kmsg.OffsetDelete, h.deleteOffsets),
		server.Serve(kmsg.ConsumerGroupHeartbeat, h.consumerHeartbeat),
		server.Serve(kmsg.ConsumerGroupDescribe, h.describeConsumers),
	}
	if h.Shares != nil {
		apis = append(apis, server.Serve(kmsg.ShareGroupHeartbeat, h.shareHeartbeat), server.Serve(kmsg.ShareGroupDescribe, h.describeShares))
	}
	if h.Forward != nil {
		apis = append(apis, server.Serve(kmsg.StreamsGroupHeartbeat, h.streamsHeartbeat), server.Serve(kmsg.StreamsGroupDescribe, h.describeStreams),
			server.Serve(kmsg.StreamsGroupTopologyDescriptionUpdate, h.updateTopologyDescription))
	}
	return apis
}

// noPartition has no coordinator.
const noPartition int32 = -1

// submit passes an event to a group's coordinator.
func (h *Groups) submit(img *metadata.Image, name string, event any) *coordinator.Call {
	return h.shards.Submit(shardOf(img, name), event)
}

// shardOf returns a group's partition of __consumer_offsets.
func shardOf(img *metadata.Image, name string) int32 {
	if topic, ok := img.Topic(protocol.OffsetsTopic); ok {
		return coordinator.PartitionOf(name, topic.NumPartitions())
	}
	return noPartition
}

// respondAfter waits for a call on the connection's writer, and builds the response from its
// result. Joins and syncs have no deadline here, because the group's timers end them.
func (h *Groups) respondAfter(call *coordinator.Call, respond func(reply any, err error) kmsg.Response) server.Answer {
	return h.respondAfterContext(call, func(_ context.Context, reply any, err error) kmsg.Response { return respond(reply, err) })
}

// respondAfterContext is respondAfter for a response that needs another wait.
func (h *Groups) respondAfterContext(call *coordinator.Call, respond func(ctx context.Context, reply any, err error) kmsg.Response) server.Answer {
	return server.Answer{Wait: func(ctx context.Context) server.Answer {
		reply, err := h.await(ctx, call)
		if ctx.Err() != nil {
			return server.Answer{Close: fmt.Errorf("group request was parked: %w", ctx.Err())}
		}
		return server.Answer{Response: respond(ctx, reply, err)}
	}}
}

// await waits for one call, and logs unexpected errors.
func (h *Groups) await(ctx context.Context, call *coordinator.Call) (any, error) {
	reply, err := call.Wait(ctx)
	if err != nil && ctx.Err() == nil && protocol.CodeOf(err) == protocol.ErrUnknownServerError {
		h.log.Error().Err(err).Msg("group request failed")
	}
	return reply, err
}

// awaitInTime is await for a context whose deadline is the broker's own, so that the client still gets a response.
func (h *Groups) awaitInTime(ctx context.Context, call *coordinator.Call) (any, error) {
	reply, err := h.await(ctx, call)
	if err != nil && ctx.Err() != nil {
		err = protocol.ErrCoordinatorNotAvailable
	}
	return reply, err
}

func (h *Groups) join(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.JoinGroupRequest)
	for i, p := range body.Protocols { // the group stores them, and must not keep the whole request in memory
		body.Protocols[i] = kmsg.JoinGroupRequestProtocol{Name: p.Name, Metadata: bytes.Clone(p.Metadata)}
	}
	call := h.submit(h.images.Image(), body.Group, group.Join{
		Request: body, ClientID: req.ClientID, ClientHost: javaHost(req.Conn.RemoteAddr), Fresh: freshID(),
	})
	version, member := body.Version, body.MemberID
	return h.respondAfter(call, func(reply any, err error) kmsg.Response {
		resp, ok := reply.(*kmsg.JoinGroupResponse)
		if err != nil || !ok {
			resp = kmsg.NewPtrJoinGroupResponse()
			resp.ErrorCode, resp.Generation, resp.MemberID = int16(protocol.CodeOf(err)), -1, member
		}
		resp.Version = version
		if resp.Protocol == nil && version < 7 {
			empty := "" // not nullable before v7
			resp.Protocol = &empty
		}
		return resp
	})
}

func (h *Groups) sync(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.SyncGroupRequest)
	if body.Version >= 5 && (body.ProtocolType == nil || body.Protocol == nil) {
		// The fields are nullable, but mandatory (KIP-559).
		resp := kmsg.NewPtrSyncGroupResponse()
		resp.Version, resp.ErrorCode, resp.MemberAssignment = body.Version, int16(protocol.ErrInconsistentGroupProtocol), []byte{}
		return server.Answer{Response: resp}
	}
	for i := range body.GroupAssignment {
		body.GroupAssignment[i].MemberAssignment = bytes.Clone(body.GroupAssignment[i].MemberAssignment)
	}
	version := body.Version
	return h.respondAfter(h.submit(h.images.Image(), body.Group, group.Sync{Request: body}), func(reply any, err error) kmsg.Response {
		resp, ok := reply.(*kmsg.SyncGroupResponse)
		if err != nil || !ok {
			resp = kmsg.NewPtrSyncGroupResponse()
			resp.ErrorCode, resp.MemberAssignment = int16(protocol.CodeOf(err)), []byte{}
		}
		resp.Version = version
		return resp
	})
}

func (h *Groups) heartbeat(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.HeartbeatRequest)
	version := body.Version
	event := proof.Event{Event: group.Heartbeat{Request: body}, Level: proof.Recent, Covers: keepsMember, Uncommitted: true}
	return h.respondAfter(h.submit(h.images.Image(), body.Group, event), func(reply any, err error) kmsg.Response {
		resp, ok := reply.(*kmsg.HeartbeatResponse)
		if err != nil || !ok {
			resp = kmsg.NewPtrHeartbeatResponse()
			// A heartbeat succeeds while the coordinator loads, because every member then gets a
			// full session timeout.
			if code := protocol.CodeOf(err); code != protocol.ErrCoordinatorLoadInProgress {
				resp.ErrorCode = int16(code)
			}
		}
		resp.Version = version
		return resp
	})
}

// keepsMember reports whether the reply to a classic heartbeat lets the member continue or rejoin.
func keepsMember(reply any) bool {
	code := protocol.Error(reply.(*kmsg.HeartbeatResponse).ErrorCode)
	return code == protocol.None || code == protocol.ErrRebalanceInProgress
}

func (h *Groups) leave(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.LeaveGroupRequest)
	version := body.Version
	if version < 3 {
		member := kmsg.NewLeaveGroupRequestMember()
		member.MemberID = body.MemberID
		body.Members = []kmsg.LeaveGroupRequestMember{member}
	}
	return h.respondAfter(h.submit(h.images.Image(), body.Group, group.Leave{Request: body}), func(reply any, err error) kmsg.Response {
		resp, ok := reply.(*kmsg.LeaveGroupResponse)
		if err != nil || !ok {
			resp = kmsg.NewPtrLeaveGroupResponse()
			resp.ErrorCode = int16(protocol.CodeOf(err))
		}
		resp.Version = version
		if version < 3 && resp.ErrorCode == 0 && len(resp.Members) == 1 {
			resp.ErrorCode = resp.Members[0].ErrorCode
		}
		return resp
	})
}

// freshID returns the unique part of a member ID, which is a UUID as in Kafka.
func freshID() string {
	var id [16]byte
	_, _ = rand.Read(id[:]) // never fails
	id[6], id[8] = id[6]&0x0f|0x40, id[8]&0x3f|0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:])
}

// javaHost formats an address like InetAddress.toString. Tools show that as a member's host.
func javaHost(addr net.Addr) string {
	tcp, ok := addr.(*net.TCPAddr)
	if !ok {
		return "/"
	}
	if four := tcp.IP.To4(); four != nil {
		return "/" + four.String()
	}
	var b strings.Builder
	for i := 0; i+1 < len(tcp.IP); i += 2 {
		sep := ":"
		if i == 0 {
			sep = "/"
		}
		fmt.Fprintf(&b, "%s%x", sep, int(tcp.IP[i])<<8|int(tcp.IP[i+1]))
	}
	return b.String()
}
