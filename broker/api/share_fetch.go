package api

import (
	"cmp"
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/internal/fetch"
	"github.com/klamm/klamm/broker/internal/share"
	"github.com/klamm/klamm/broker/internal/share/inflight"
	"github.com/klamm/klamm/broker/internal/share/sharestate"
	"github.com/klamm/klamm/internal/base/saturate"
	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// The values of ShareAcquireMode (KIP-1206).
const (
	batchOptimized int8 = iota
	recordLimit
)

var errSharesDisabled = protocol.Errorf(protocol.ErrUnsupportedVersion, "Share groups are disabled; upgrade the feature share.version.")

// refuseShare fails a whole request.
func refuseShare(req kmsg.Request, err error) server.Answer {
	return server.Answer{Response: refuseRequest(req, err)}
}

func (h *Shares) checkMember(group, member *string) error {
	switch {
	case !h.Service.Enabled():
		return errSharesDisabled
	case group == nil:
		return protocol.Errorf(protocol.ErrInvalidRequest, "The group ID is null.")
	case member == nil || *member == "" || len(*member) > maxShareMemberID:
		return protocol.Errorf(protocol.ErrInvalidRequest, "The member ID must have 1 to %d characters.", maxShareMemberID)
	}
	return nil
}

func readsTopic(req *server.Request) func(topic string) bool {
	return func(topic string) bool { return req.Authorize(kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, topic) }
}

// acknowledged is a partition whose acknowledgements have been applied.
type acknowledged struct {
	id sharestate.Partition
	share.Confirmation
}

// fetch confirms the acknowledgements before it acquires records. Their locks would otherwise
// run, and hold back the other members, during the write.
func (h *Shares) fetch(ctx context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.ShareFetchRequest)
	deadline := req.Received.Add(saturate.Millis(body.MaxWaitMillis))
	sessionClosed := h.Service.SessionClosed()
	session, err := h.fetchSession(ctx, body)
	if protocol.CodeOf(err) == protocol.ErrShareSessionLimitReached {
		// The client retries at once, so the response waits until a retry may succeed.
		return server.Answer{Wait: func(ctx context.Context) server.Answer {
			wait.ReceiveWithin(ctx, sessionClosed, time.Until(deadline))
			return refuseShare(body, err)
		}}
	} else if err != nil {
		return refuseShare(body, err)
	}
	var pending []acknowledged
	for _, t := range body.Topics {
		for _, p := range t.Partitions {
			var acks []inflight.Ack
			for _, b := range p.AcknowledgementBatches {
				acks = append(acks, inflight.Ack{First: b.FirstOffset, Last: b.LastOffset, Types: b.AcknowledgeTypes})
			}
			id := sharestate.Partition{TopicID: t.TopicID, Index: p.Partition}
			if acks != nil {
				pending = append(pending, acknowledged{id, session.Acknowledge(id, acks, body.IsRenewAck, readsTopic(req))})
			}
		}
	}
	acquire := func(context.Context) []share.Fetched { return nil }
	if body.ShareSessionEpoch == share.CloseEpoch {
		session.Close()
	} else if !body.IsRenewAck {
		acquire = session.Fetch(h.fetchRequest(req, deadline))
	}
	listener, counter := req.Conn.Listener, req.ErrorCounter()
	return server.Answer{Wait: func(ctx context.Context) server.Answer {
		var resp shareFetchResponse
		for _, a := range pending {
			p := resp.partition(a.id) // which the request may name twice
			p.acknowledgeErr = cmp.Or(p.acknowledgeErr, a.Wait(ctx))
		}
		for _, fetched := range acquire(ctx) {
			resp.partition(fetched.Partition).Fetched = fetched
		}
		resp.countErrors(counter)
		return server.Answer{Parts: resp.encode(session.LockDuration(), h.Image(), listener)}
	}}
}

func (h *Shares) fetchRequest(req *server.Request, deadline time.Time) share.FetchRequest {
	body := req.Body.(*kmsg.ShareFetchRequest)
	maxBytes := min(int(body.MaxBytes), h.MaxBytes, h.Quota.FetchAllowance(req))
	return share.FetchRequest{
		MaxRecords: int64(body.MaxRecords), BatchSize: int64(body.BatchSize), Strict: body.ShareAcquireMode == recordLimit,
		MinBytes: min(int(body.MinBytes), maxBytes), MaxBytes: maxBytes, Deadline: deadline, Authorized: readsTopic(req),
	}
}

// fetchSession validates a request, and opens or continues its session.
func (h *Shares) fetchSession(connection context.Context, body *kmsg.ShareFetchRequest) (*share.Session, error) {
	if err := h.checkMember(body.GroupID, body.MemberID); err != nil {
		return nil, err
	}
	var add, forget []sharestate.Partition
	hasAcks := false
	for _, t := range body.Topics {
		for _, p := range t.Partitions {
			add, hasAcks = append(add, sharestate.Partition{TopicID: t.TopicID, Index: p.Partition}), hasAcks || len(p.AcknowledgementBatches) > 0
		}
	}
	for _, t := range body.ForgottenTopicsData {
		for _, index := range t.Partitions {
			forget = append(forget, sharestate.Partition{TopicID: t.TopicID, Index: index})
		}
	}
	switch {
	case body.ShareAcquireMode != batchOptimized && body.ShareAcquireMode != recordLimit:
		return nil, protocol.Errorf(protocol.ErrInvalidRequest, "The acquire mode %d is unknown.", body.ShareAcquireMode)
	case body.IsRenewAck && (body.MaxBytes != 0 || body.MinBytes != 0 || body.MaxRecords != 0 || body.MaxWaitMillis != 0):
		return nil, protocol.Errorf(protocol.ErrInvalidRequest, "MaxBytes, MinBytes, MaxRecords and MaxWaitMs must be 0 if IsRenewAck is set.")
	case body.ShareSessionEpoch != share.OpenEpoch:
		return h.Service.Continue(*body.GroupID, *body.MemberID, body.ShareSessionEpoch, add, forget)
	case hasAcks:
		return nil, protocol.Errorf(protocol.ErrInvalidRequest, "The request that opens a share session cannot acknowledge records.")
	}
	return h.Service.Open(connection, *body.GroupID, *body.MemberID, add)
}

func (h *Shares) acknowledge(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.ShareAcknowledgeRequest)
	if err := h.checkMember(body.GroupID, body.MemberID); err != nil {
		return refuseShare(body, err)
	}
	session, err := h.Service.Continue(*body.GroupID, *body.MemberID, body.ShareSessionEpoch, nil, nil)
	if err != nil {
		return refuseShare(body, err)
	}
	var pending []acknowledged
	for _, t := range body.Topics {
		for _, p := range t.Partitions {
			var acks []inflight.Ack
			for _, b := range p.AcknowledgementBatches {
				acks = append(acks, inflight.Ack{First: b.FirstOffset, Last: b.LastOffset, Types: b.AcknowledgeTypes})
			}
			id := sharestate.Partition{TopicID: t.TopicID, Index: p.Partition}
			pending = append(pending, acknowledged{id, session.Acknowledge(id, acks, body.IsRenewAck, readsTopic(req))})
		}
	}
	if body.ShareSessionEpoch == share.CloseEpoch {
		session.Close()
	}
	resp, listener := &kmsg.ShareAcknowledgeResponse{Version: body.Version}, req.Conn.Listener
	return server.Answer{Wait: func(ctx context.Context) server.Answer {
		resp.AcquisitionLockTimeoutMillis = int32(session.LockDuration().Milliseconds())
		var leaders fetch.Leaders
		for _, a := range pending {
			if n := len(resp.Topics); n == 0 || resp.Topics[n-1].TopicID != a.id.TopicID {
				resp.Topics = append(resp.Topics, kmsg.ShareAcknowledgeResponseTopic{TopicID: a.id.TopicID})
			}
			err, t := a.Wait(ctx), &resp.Topics[len(resp.Topics)-1]
			p := kmsg.ShareAcknowledgeResponseTopicPartition{Partition: a.id.Index, ErrorCode: int16(protocol.CodeOf(err)), ErrorMessage: protocol.MessageOf(err)}
			p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch = redirect(&leaders, h.Image(), a.id, listener, err)
			t.Partitions = append(t.Partitions, p)
		}
		for _, n := range leaders.Endpoints {
			resp.NodeEndpoints = append(resp.NodeEndpoints, kmsg.ShareAcknowledgeResponseNodeEndpoint{NodeID: int32(n.ID), Host: n.Host, Port: n.Port, Rack: n.Rack})
		}
		return server.Answer{Response: resp}
	}}
}
