package api

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	shared "github.com/klamm/klamm/api"
	"github.com/klamm/klamm/broker/coordinator"
	"github.com/klamm/klamm/broker/coordinator/group"
	"github.com/klamm/klamm/broker/internal/proof"
	"github.com/klamm/klamm/internal/wire/explain"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// groupWindow is how many groups of one request are queued at their coordinators at a
// time, so that a large request does not fill the queues that others share.
const groupWindow = 256

// each submits one event per name, passes the results to take in order, and responds.
func (h *Groups) each(names []string, event func(i int) any, take func(i int, reply any, err error), respond func() kmsg.Response) server.Answer {
	img := h.images.Image()
	return server.Answer{Wait: func(ctx context.Context) server.Answer {
		var calls []*coordinator.Call // those of names[i:]
		for i := range names {
			for next := i + len(calls); next < min(len(names), i+groupWindow); next++ {
				calls = append(calls, h.submit(img, names[next], event(next)))
			}
			reply, err := h.await(ctx, calls[0])
			if ctx.Err() != nil {
				return server.Answer{Close: fmt.Errorf("group request was parked: %w", ctx.Err())}
			}
			calls = calls[1:]
			take(i, reply, err)
		}
		return server.Answer{Response: respond()}
	}}
}

// distinct returns the names without repetitions, in order.
func distinct(names []string) []string {
	seen := make(map[string]bool, len(names))
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		repeated := seen[name]
		seen[name] = true
		return repeated
	})
}

func (h *Groups) describe(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.DescribeGroupsRequest)
	resp := kmsg.NewPtrDescribeGroupsResponse()
	resp.Version = body.Version
	// A group that is named twice is listed twice, but described only once.
	names := distinct(body.Groups)
	byName := make(map[string]*kmsg.DescribeGroupsResponseGroup, len(names))
	return h.each(names,
		func(i int) any {
			if explain.Requested(&body.UnknownTags) {
				return proof.Description(group.Explain{Group: names[i]}, proof.None)
			}
			return proof.Description(group.Describe{Group: names[i]}, proof.None)
		},
		func(i int, reply any, err error) {
			name := names[i]
			described, ok := reply.(*kmsg.DescribeGroupsResponseGroup)
			if err != nil || !ok {
				described = &kmsg.DescribeGroupsResponseGroup{Group: name, ErrorCode: int16(protocol.CodeOf(err))}
			}
			described.AuthorizedOperations = shared.OperationsNotAsked
			if body.Version >= 6 && described.State == group.Dead {
				described.ErrorCode = int16(protocol.ErrGroupIDNotFound)
				described.ErrorMessage = cmp.Or(described.ErrorMessage, new(fmt.Sprintf("Group %s not found.", name)))
			}
			if body.IncludeAuthorizedOperations && described.ErrorCode == 0 {
				described.AuthorizedOperations = shared.AuthorizedOperations(req, shared.GroupOperations, kmsg.ACLResourceTypeGroup, name)
			}
			byName[name] = described
		},
		func() kmsg.Response {
			resp.Groups = make([]kmsg.DescribeGroupsResponseGroup, len(body.Groups))
			for i, name := range body.Groups {
				resp.Groups[i] = *byName[name]
			}
			return resp
		})
}

// list queries all coordinators on this broker. Clients send the request to every broker.
func (h *Groups) list(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.ListGroupsRequest)
	list := group.List{States: body.StatesFilter, Types: body.TypesFilter}
	calls := h.shards.SubmitAll(proof.Description(list, proof.Requested(&body.UnknownTags)))
	resp := kmsg.NewPtrListGroupsResponse()
	resp.Version = body.Version
	return server.Answer{Wait: func(ctx context.Context) server.Answer {
		for _, call := range calls {
			reply, err := h.await(ctx, call)
			if ctx.Err() != nil {
				return server.Answer{Close: fmt.Errorf("group request was parked: %w", ctx.Err())}
			}
			switch code := protocol.CodeOf(err); code {
			case protocol.None:
				listed, _ := reply.([]kmsg.ListGroupsResponseGroup)
				resp.Groups = append(resp.Groups, listed...)
			case protocol.ErrNotCoordinator: // another broker lists its groups
			default:
				resp.ErrorCode = int16(code)
			}
		}
		if resp.ErrorCode != 0 {
			resp.Groups = nil
		}
		return server.Answer{Response: resp}
	}}
}

func (h *Groups) delete(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.DeleteGroupsRequest)
	resp := kmsg.NewPtrDeleteGroupsResponse()
	resp.Version = body.Version
	// A repeated group is deleted and listed only once.
	names := distinct(body.Groups)
	shareState := make(map[int]*kmsg.DeleteShareGroupStateRequest)
	deleted := h.each(names,
		func(i int) any { return group.Delete{Group: names[i]} },
		func(i int, reply any, err error) {
			if state, ok := reply.(*kmsg.DeleteShareGroupStateRequest); ok {
				shareState[i] = state
			}
			resp.Groups = append(resp.Groups, kmsg.DeleteGroupsResponseGroup{Group: names[i], ErrorCode: int16(protocol.CodeOf(err))})
		},
		func() kmsg.Response { return resp })
	return server.Answer{Wait: func(ctx context.Context) server.Answer {
		answer := deleted.Wait(ctx)
		for i, state := range shareState {
			err := h.deleteShareGroup(ctx, state)
			resp.Groups[i].ErrorCode, resp.Groups[i].ErrorMessage = int16(protocol.CodeOf(err)), protocol.MessageOf(err)
		}
		return answer
	}}
}

// deleteShareGroup deletes a share group's state and then the group.
func (h *Groups) deleteShareGroup(ctx context.Context, state *kmsg.DeleteShareGroupStateRequest) error {
	if h.Shares == nil {
		return protocol.Errorf(protocol.ErrUnsupportedVersion, "This broker cannot delete the state of share groups.")
	}
	if err := h.Shares.Delete(ctx, state); err != nil {
		return err
	}
	reply, err := h.await(ctx, h.submit(h.images.Image(), state.GroupID, group.FinishDelete{Group: state.GroupID}))
	if reply != nil {
		return protocol.ErrNonEmptyGroup // it has been used meanwhile
	}
	return err
}
