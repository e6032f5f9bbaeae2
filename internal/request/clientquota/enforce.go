package clientquota

import (
	"context"
	"encoding/binary"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/auth"
	"github.com/klamm/klamm/internal/base/saturate"
	"github.com/klamm/klamm/internal/request/access"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// transportCost stands for reading, decoding and responding, which happen outside
// of the handler and which request_percentage covers too.
const transportCost = 20 * time.Microsecond

// Enforce returns the APIs with quotas. They must have their access rules already:
// denied requests are charged too.
func (q *Quotas) Enforce(kind protocol.ListenerKind, apis []server.API) []server.API {
	apis = slices.Clone(apis)
	for i, api := range apis {
		if kind == protocol.ControllerListener && api.Key == protocol.KeyAPIVersions {
			continue // it precedes the heartbeats on a node's connection
		}
		if api.Access == nil {
			apis[i].Handle = func(ctx context.Context, req *server.Request) server.Answer {
				return q.serve(ctx, req, server.Open, api.Handle)
			}
			continue
		}
		apis[i].Access = func(ctx context.Context, req *server.Request, handle server.Handler) server.Answer {
			return q.serve(ctx, req, api.Access, handle)
		}
	}
	return apis
}

func (q *Quotas) serve(ctx context.Context, req *server.Request, rule server.Rule, handle server.Handler) server.Answer {
	r := q.rules.Load()
	if r == nil || req.Forwarded || req.Conn.LoggingIn() {
		return rule(ctx, req, handle)
	}
	start := time.Now()
	answer := rule(ctx, req, handle)
	if fromNode(req) {
		return answer
	}
	now := time.Now()
	wait := q.chargeRequest(r, req, now.Sub(start))
	// Muting before the response is complete also stops pipelined produce requests.
	req.Conn.Mute(wait)

	var fetch grant
	if req.Key == kmsg.Fetch.Int16() || req.Key == kmsg.ShareFetch.Int16() {
		fetch, _ = r.find(Fetch, req.Conn.Principal, req.ClientID)
	}
	if _, mutates := strictSince[kmsg.Key(req.Key)]; wait == 0 && fetch.rate == 0 && !mutates {
		return answer
	}
	return q.report(answer, req.Conn, now.Add(wait), fetch)
}

// chargeRequest charges a request's size and time, and returns the client's wait.
func (q *Quotas) chargeRequest(r *rules, req *server.Request, took time.Duration) (wait time.Duration) {
	if produce, ok := req.Body.(*kmsg.ProduceRequest); ok {
		if g, ok := r.find(Produce, req.Conn.Principal, req.ClientID); ok {
			wait, _ = q.buckets[Produce].charge(g, req.FrameSize, always)
		}
		if produce.Acks == 0 {
			return wait // exempt from request_percentage, as in Kafka
		}
	}
	if g, ok := r.find(Request, req.Conn.Principal, req.ClientID); ok {
		// The cap keeps one slow request from costing a client its group membership.
		debt, _ := q.buckets[Request].charge(g, int(took+transportCost), always)
		wait = max(wait, min(debt, q.cfg.Clients.Size))
	}
	return wait
}

// report sets throttle_time_ms once the answer is complete. It covers the wait until
// the given time, the response's size if there is a fetch quota, and a throttle time
// that the controller has set.
func (q *Quotas) report(answer server.Answer, conn *server.Conn, until time.Time, fetch grant) server.Answer {
	return answer.Then(func(a server.Answer) server.Answer {
		wait := time.Until(until)
		if fetch.rate > 0 {
			wait = max(wait, q.chargeFetch(fetch, conn, sizeOf(a.Parts)))
		}
		if resp, ok := a.Response.(throttleResponse); ok {
			ms, _ := resp.Throttle()
			wait = max(wait, saturate.Millis(ms))
			resp.SetThrottle(millis(wait))
		} else if len(a.Parts) > 0 {
			// Only Fetch and ShareFetch encode their own responses, which begin with the throttle time.
			binary.BigEndian.PutUint32(a.Parts[0].Bytes, uint32(millis(wait)))
		}
		conn.Mute(wait)
		return a
	})
}

type throttleResponse interface {
	kmsg.ThrottleResponse
	kmsg.SetThrottleResponse
}

func sizeOf(parts []server.Part) (size int) {
	for _, p := range parts {
		size += len(p.Bytes)
		if p.Region != nil {
			size += p.Region.Size()
		}
	}
	return size
}

// fromNode reports whether a request is one that nodes send to each other, and its
// sender may send it. It must be called after the access rule.
func fromNode(req *server.Request) bool {
	return access.IsBetweenNodes(req) && req.Allows(kmsg.ACLOperationClusterAction, kmsg.ACLResourceTypeCluster, auth.ClusterName)
}
