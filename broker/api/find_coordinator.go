package api

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	shared "github.com/klamm/klamm/api"
	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/internal/share/sharestate"
	"github.com/klamm/klamm/metadata/record"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// The coordinator types of FindCoordinator.
const (
	groupCoordinator       int8 = 0
	transactionCoordinator int8 = 1
	shareCoordinator       int8 = 2 // from v6 on
)

// Kafka's messages for the error codes of FindCoordinator.
const (
	notAvailableText = "The coordinator is not available."
	noErrorText      = "NONE"
)

// internalTopicWait is how long FindCoordinator waits for the creation of a coordinator's topic.
// Kafka does not wait, so its clients get COORDINATOR_NOT_AVAILABLE and back off.
const internalTopicWait = 3 * time.Second

// findCoordinator names the leader of the partition that a key belongs to. It creates the
// coordinators' topic if necessary.
func (a *Admin) findCoordinator(ctx context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.FindCoordinatorRequest)
	listener, topic := req.Conn.Listener, a.coordinatorTopic(ctx, body)
	respond := func() server.Answer { return server.Answer{Response: a.coordinators(body, topic, listener)} }
	if topic == "" || a.InternalTopics == nil || (body.Version >= 4 && len(body.CoordinatorKeys) == 0) {
		return respond()
	}
	if _, ok := a.Image().Topic(topic); ok {
		return respond()
	}
	names := []string{topic}
	expected := a.expect(true, false, names)
	attempt := a.InternalTopics.addInternal(topic)
	if expected == nil {
		return respond()
	}
	deadline := req.Received.Add(internalTopicWait)
	return closing(expected, server.Answer{Wait: func(ctx context.Context) server.Answer {
		ctx, cancel := context.WithDeadline(ctx, deadline)
		var watching sync.WaitGroup
		watching.Go(func() {
			select {
			case <-attempt.refused:
				cancel()
			case <-ctx.Done():
			}
		})
		_ = expected.Wait(ctx, names) // otherwise the client retries, and the creation has logged why
		cancel()
		watching.Wait()
		return respond()
	}})
}

// coordinatorTopic returns the topic of the requested coordinator type, or "" if that type is
// unavailable.
func (a *Admin) coordinatorTopic(ctx context.Context, req *kmsg.FindCoordinatorRequest) string {
	switch kind := coordinatorKind(req); {
	case kind == groupCoordinator:
		return protocol.OffsetsTopic
	case kind == transactionCoordinator && a.Transactions != nil && a.Transactions.Available(ctx) == nil:
		return protocol.TransactionStateTopic
	case kind == shareCoordinator && req.Version >= 6 && a.Shares != nil && a.Shares.Enabled():
		return protocol.ShareGroupStateTopic
	}
	return ""
}

// coordinatorKind returns the requested coordinator type. v0 supports only groups.
func coordinatorKind(req *kmsg.FindCoordinatorRequest) int8 {
	if req.Version == 0 {
		return groupCoordinator
	}
	return req.CoordinatorType
}

// coordinators responds with COORDINATOR_NOT_AVAILABLE if there is no coordinator that the
// client can reach. Clients retry until their own timeout.
func (a *Admin) coordinators(req *kmsg.FindCoordinatorRequest, topic, listener string) *kmsg.FindCoordinatorResponse {
	resp := kmsg.NewPtrFindCoordinatorResponse()
	resp.Version = req.Version
	kind := coordinatorKind(req)
	known := kind >= groupCoordinator && kind <= shareCoordinator
	if req.Version < 4 {
		resp.NodeID, resp.Port = -1, -1
		code, text := protocol.ErrCoordinatorNotAvailable, notAvailableText
		if !known || kind == shareCoordinator {
			code, text = protocol.ErrInvalidRequest, shared.InvalidRequestText
		} else if id, ep, ok := a.coordinator(topic, req.CoordinatorKey, listener); ok {
			code, text = protocol.None, noErrorText
			resp.NodeID, resp.Host, resp.Port = int32(id), ep.Host, int32(ep.Port)
		}
		resp.ErrorCode, resp.ErrorMessage = int16(code), &text
		return resp
	}
	for _, key := range req.CoordinatorKeys {
		c := kmsg.NewFindCoordinatorResponseCoordinator()
		c.Key, c.NodeID, c.Port = key, -1, -1
		// As in Kafka, the message is empty except for an unknown type.
		text := ""
		c.ErrorMessage = &text
		shareKey, isShareKey := sharestate.ParseKey(key)
		switch {
		case !known:
			text = shared.InvalidRequestText
			c.ErrorCode = int16(protocol.ErrInvalidRequest)
		case kind == shareCoordinator && (req.Version < 6 || !isShareKey):
			c.ErrorCode = int16(protocol.ErrInvalidRequest)
		default:
			if kind == shareCoordinator {
				key = shareKey.String() // "g:ID:+1" has the coordinator of "g:ID:1"
			}
			c.ErrorCode = int16(protocol.ErrCoordinatorNotAvailable)
			if id, ep, ok := a.coordinator(topic, key, listener); ok {
				c.ErrorCode = int16(protocol.None)
				c.NodeID, c.Host, c.Port = int32(id), ep.Host, int32(ep.Port)
			}
		}
		resp.Coordinators = append(resp.Coordinators, c)
	}
	return resp
}

// coordinator returns the leader of a key's partition, and its endpoint.
func (a *Admin) coordinator(topicName, key, listener string) (id protocol.NodeID, ep record.Endpoint, ok bool) {
	img := a.Image()
	topic, ok := img.Topic(topicName)
	if !ok {
		return 0, ep, false
	}
	p, ok := topic.Partition(coordinator.PartitionOf(key, topic.NumPartitions()))
	if !ok {
		return 0, ep, false
	}
	b, ok := img.Broker(p.Leader)
	if !ok || b.Fenced {
		return 0, ep, false
	}
	ep, ok = shared.Endpoint(b.Endpoints, listener)
	return b.ID, ep, ok
}
