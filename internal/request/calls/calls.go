// Package calls serves klamm's own requests, which wire.Routes declares.
//
//	api = calls.Extend(api, calls.Handle(mirrorstate.ReportCall, report))
//
// After the carrier's handler has succeeded, the package checks the route's permission, decodes the
// request and calls its handler. A missing permission is CLUSTER_AUTHORIZATION_FAILED, unless the
// route is optional. Invalid JSON is INVALID_REQUEST. An error goes into the carrier's error code,
// or into the JSON if the carrier has none. A request without a handler is ignored, as Kafka does.
package calls

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/auth"
	"github.com/klamm/klamm/internal/request/refusal"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/internal/wire/problem"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// A Handler serves one route.
type Handler struct {
	route *wire.Route
	isIn  func(kmsg.Request) bool
	// serve adds the result to the carrier's response.
	serve func(ctx context.Context, req *server.Request, resp kmsg.Response)
	waits bool
}

// Func responds to a request that is valid and permitted.
type Func[In, Out any] func(ctx context.Context, req *server.Request, in In) (Out, error)

// Handle returns the handler of a call whose function does not block.
func Handle[In, Out any](call wire.Call[In, Out], f Func[In, Out]) Handler {
	serve := func(ctx context.Context, req *server.Request, resp kmsg.Response) {
		if call.ErrorField == nil && wire.FirstErrorCode(resp) != 0 {
			return
		}
		var out Out
		err := authorize(req, call.Route)
		switch {
		case err == nil:
			out, err = run(ctx, req, call, f)
		case call.Optional:
			return
		}
		respond(resp, call, out, err)
	}
	return Handler{route: call.Route, isIn: call.IsIn, serve: serve}
}

// HandleLater is Handle for a function that may block. It runs in server.Answer.Wait.
func HandleLater[In, Out any](call wire.Call[In, Out], f Func[In, Out]) Handler {
	h := Handle(call, f)
	h.waits = true
	return h
}

func run[In, Out any](ctx context.Context, req *server.Request, call wire.Call[In, Out], f Func[In, Out]) (none Out, _ error) {
	in, err := call.Decode(req.Body)
	if err != nil {
		return none, protocol.Errorf(protocol.ErrInvalidRequest, "%v", err)
	}
	return f(ctx, req, in)
}

func respond[In, Out any](resp kmsg.Response, call wire.Call[In, Out], out Out, err error) {
	switch {
	case err == nil:
		call.Respond(resp, out)
	case call.ErrorField != nil:
		*call.ErrorField(&out) = err.Error()
		call.Respond(resp, out)
	default:
		refusal.SetError(resp, int16(protocol.CodeOf(err)), protocol.MessageOf(err))
	}
}

// Extend adds handlers to their carrier.
func Extend(carrier server.API, handlers ...Handler) server.API {
	next := carrier.Handle
	carrier.Handle = func(ctx context.Context, req *server.Request) server.Answer {
		var asked []Handler
		for _, h := range handlers {
			if h.isIn(req.Body) {
				asked = append(asked, h)
			}
		}
		var answer server.Answer
		if slices.ContainsFunc(asked, func(h Handler) bool { return h.route.Alone }) {
			answer.Response = req.Body.ResponseKind()
		} else {
			answer = next(ctx, req)
		}
		for _, h := range asked {
			answer = answer.Then(func(a server.Answer) server.Answer { return h.amend(ctx, req, a) })
		}
		return answer
	}
	return carrier
}

// ExtendAll extends, in place, those APIs that are the carrier of a handler.
func ExtendAll(apis []server.API, handlers ...Handler) []server.API {
	for i, api := range apis {
		if slices.ContainsFunc(handlers, func(h Handler) bool { return h.route.Carrier.Int16() == api.Key }) {
			apis[i] = Extend(api, handlers...)
		}
	}
	return apis
}

func (h Handler) amend(ctx context.Context, req *server.Request, complete server.Answer) server.Answer {
	if complete.Response == nil {
		return complete
	}
	serve := func(ctx context.Context) server.Answer {
		h.serve(ctx, req, complete.Response)
		return complete
	}
	if h.waits {
		return server.Answer{Wait: serve}
	}
	return serve(ctx)
}

// Require checks the permission of a route whose response the carrier's own handler adds.
func Require(route *wire.Route, carrier server.Handler) server.Handler {
	return func(ctx context.Context, req *server.Request) server.Answer {
		if !route.IsIn(req.Body) {
			return carrier(ctx, req)
		}
		if err := authorize(req, route); err != nil {
			return server.Answer{Response: refusal.Response(req.Body, int16(protocol.CodeOf(err)), protocol.MessageOf(err))}
		}
		return carrier(ctx, req)
	}
}

// authorize logs a denial unless the route is optional.
func authorize(req *server.Request, route *wire.Route) error {
	allows := req.Authorize
	if route.Optional {
		allows = req.Allows
	}
	if !has(req, route.Needs, allows) {
		return protocol.Errorf(protocol.ErrClusterAuthorizationFailed, "%s", route.Denial())
	}
	return nil
}

// Permits reports whether the client could use a route. It logs no denial.
func Permits(req *server.Request, route *wire.Route) bool { return has(req, route.Needs, req.Allows) }

func has(req *server.Request, needs wire.Permission, allows func(kmsg.ACLOperation, kmsg.ACLResourceType, string) bool) bool {
	if needs.OrClusterAction && IsFromNode(req) {
		return true
	}
	allowsAll := func(kind kmsg.ACLResourceType, name string) bool {
		return !slices.ContainsFunc(needs.Operations, func(op kmsg.ACLOperation) bool { return !allows(op, kind, name) })
	}
	allowed := allowsAll(kmsg.ACLResourceTypeCluster, auth.ClusterName)
	if allowed && needs.AllTopicsAndGroups {
		allowed = allowsAll(kmsg.ACLResourceTypeTopic, "*") && allowsAll(kmsg.ACLResourceTypeGroup, "*")
	}
	return allowed
}

// IsFromNode reports whether the client has ClusterAction on the cluster.
func IsFromNode(req *server.Request) bool {
	return req.Allows(kmsg.ACLOperationClusterAction, kmsg.ACLResourceTypeCluster, auth.ClusterName)
}

// TopicFilter returns a function that reports whether the client may describe a topic. A report names no other topic.
func TopicFilter(req *server.Request) func(topic string) bool {
	return func(topic string) bool {
		return req.Allows(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, topic)
	}
}

// SubjectFilter is TopicFilter for a finding that may name a topic, a group, or both. An empty name needs no permission.
func SubjectFilter(req *server.Request) func(topic, group string) bool {
	mayDescribe := TopicFilter(req)
	return func(topic, group string) bool {
		return (topic == "" || mayDescribe(topic)) && (group == "" || req.Allows(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeGroup, group))
	}
}

// ProblemFilter returns a function that reports whether the client may describe all that a problem names.
func ProblemFilter(req *server.Request) func(problem.Problem) bool {
	mayDescribe := SubjectFilter(req)
	return func(p problem.Problem) bool {
		return mayDescribe(p.Topic, p.Group) &&
			(p.TransactionalID == "" || req.Allows(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTransactionalId, p.TransactionalID))
	}
}
