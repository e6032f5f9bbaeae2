package api

import (
	"context"
	"errors"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/coordinator/group"
	"github.com/klamm/klamm/broker/internal/proof"
	"github.com/klamm/klamm/internal/base/clientregexp"
	"github.com/klamm/klamm/internal/request/refusal"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/feature"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// ShareState reaches the share coordinators, which keep the state of share partitions.
type ShareState interface {
	// Initialize does not block. It submits group.SharesInitialized when they have responded.
	Initialize(*kmsg.InitializeShareGroupStateRequest)
	// Delete returns nil if all state is gone.
	Delete(context.Context, *kmsg.DeleteShareGroupStateRequest) error
}

var featureOf = map[string]string{group.Consumer: feature.Group, group.Share: feature.Share, group.Streams: feature.Streams}

// checkEnabled returns UNSUPPORTED_VERSION if a type of group is switched off.
func (h *Groups) checkEnabled(img *metadata.Image, kind string) error {
	if level, _ := img.Feature(featureOf[kind]); level < 1 {
		return protocol.Errorf(protocol.ErrUnsupportedVersion, "The %s protocol needs the feature %s.", kind, featureOf[kind])
	}
	if h.Disabled[kind] {
		return protocol.Errorf(protocol.ErrUnsupportedVersion, "The %s protocol is not in group.coordinator.rebalance.protocols.", kind)
	}
	return nil
}

func refuseRequest(body kmsg.Request, err error) kmsg.Response {
	return refusal.Response(body, int16(protocol.CodeOf(err)), protocol.MessageOf(err))
}

// submitHeartbeat submits the event of a heartbeat, unless its protocol is disabled or the request
// is invalid.
func (h *Groups) submitHeartbeat(body kmsg.Request, kind, name string, invalid error, event any, respond func(context.Context, any) kmsg.Response) server.Answer {
	img := h.images.Image()
	for _, err := range []error{h.checkEnabled(img, kind), invalid} {
		if err != nil {
			return server.Answer{Response: refuseRequest(body, err)}
		}
	}
	call := h.submit(img, name, proof.Event{Event: event, Level: proof.Recent})
	return h.respondAfterContext(call, func(ctx context.Context, reply any, err error) kmsg.Response {
		if err != nil {
			return refuseRequest(body, err)
		}
		resp := respond(ctx, reply)
		resp.SetVersion(body.GetVersion())
		return resp
	})
}

func clientOf(req *server.Request) group.Client {
	return group.Client{ID: req.ClientID, Host: javaHost(req.Conn.RemoteAddr)}
}

// validator keeps the first violation of a heartbeat's rules.
type validator struct{ err error }

func (f *validator) require(ok bool, message string) {
	if !ok && f.err == nil {
		f.err = protocol.Errorf(protocol.ErrInvalidRequest, "%s", message)
	}
}

// requireMember checks the rules that all three protocols share.
func (f *validator) requireMember(name, member string, epoch int32, instance, rack *string) {
	blank := func(s *string) bool { return s != nil && strings.TrimSpace(*s) == "" }
	f.require(!blank(&member), "MemberId must not be empty.")
	f.require(!blank(&name), "GroupId must not be empty.")
	f.require(!blank(instance), "InstanceId must not be empty.")
	f.require(!blank(rack), "RackId must not be empty.")
	f.require(epoch >= -1 || (epoch == -2 && instance != nil), "MemberEpoch must be at least -1, or -2 for a member with an InstanceId.")
}

func (h *Groups) consumerHeartbeat(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.ConsumerGroupHeartbeatRequest)
	if body.Version == 0 && body.MemberEpoch == 0 && body.MemberID == "" {
		body.MemberID = protocol.NewUUID().String() // in later versions the client generates it (KIP-1082)
	}
	var f validator
	f.requireMember(body.Group, body.MemberID, body.MemberEpoch, body.InstanceID, body.RackID)
	if body.MemberEpoch == 0 {
		f.require(body.RebalanceTimeoutMillis != -1, "A joining member must send RebalanceTimeoutMs.")
		f.require(body.Topics != nil && len(body.Topics) == 0, "A joining member must send empty TopicPartitions.")
		f.require(body.SubscribedTopicNames != nil || body.SubscribedTopicRegex != nil, "A joining member must send SubscribedTopicNames or SubscribedTopicRegex.")
	}
	if f.err == nil && body.SubscribedTopicRegex != nil {
		f.err = retryIfBusy(h.patterns.Check(*body.SubscribedTopicRegex, group.CheckPattern))
	}
	event := group.ConsumerHeartbeat{Request: body, Client: clientOf(req)}
	if permissions := req.Permissions; permissions != nil {
		event.MayDescribe = func(topic string) bool {
			return permissions.Allows(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, topic)
		}
	}
	return h.submitHeartbeat(body, group.Consumer, body.Group, f.err, event, func(_ context.Context, reply any) kmsg.Response {
		return reply.(*kmsg.ConsumerGroupHeartbeatResponse)
	})
}

// retryIfBusy turns the refusal of a full clientregexp.Queue into an error that clients retry.
func retryIfBusy(err error) error {
	if errors.Is(err, clientregexp.ErrBusy) {
		return protocol.Errorf(protocol.ErrCoordinatorLoadInProgress, "The broker is busy: %v.", err)
	}
	return err
}

// maxShareMemberID is Kafka's limit, the length of a UUID.
const maxShareMemberID = 36

func (h *Groups) shareHeartbeat(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.ShareGroupHeartbeatRequest)
	var f validator
	f.requireMember(body.GroupID, body.MemberID, body.MemberEpoch, nil, body.RackID)
	f.require(len(body.MemberID) <= maxShareMemberID, "MemberId must not be longer than 36 characters.")
	f.require(body.MemberEpoch != 0 || len(body.SubscribedTopicNames) > 0, "A joining member must send SubscribedTopicNames.")
	return h.submitHeartbeat(body, group.Share, body.GroupID, f.err, group.ShareHeartbeat{Request: body, Client: clientOf(req)}, func(_ context.Context, reply any) kmsg.Response {
		result := reply.(group.ShareHeartbeatResult)
		if result.Initialize != nil {
			h.Shares.Initialize(result.Initialize)
		}
		return result.Response
	})
}
