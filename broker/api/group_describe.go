package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	shared "github.com/klamm/klamm/api"
	"github.com/klamm/klamm/broker/coordinator/group"
	"github.com/klamm/klamm/broker/internal/proof"
	"github.com/klamm/klamm/internal/request/refusal"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/server"
)

// description adapts the three APIs that describe modern groups. G is a group of the response.
type description[G any] struct {
	kind            string
	names           []string
	wantsOperations bool
	resp            kmsg.Response
	groups          *[]G // of resp
	failed          func(name string, code int16, message *string) G
	complete        func(g *G, operations int32)
}

func (d description[G]) serve(h *Groups, req *server.Request) server.Answer {
	if err := h.checkEnabled(h.images.Image(), d.kind); err != nil {
		return server.Answer{Response: refuseRequest(req.Body, err)}
	}
	// A group that is named twice is listed twice, but described only once.
	names, byName := distinct(d.names), make(map[string]G)
	return h.each(names,
		func(i int) any {
			return proof.Description(group.DescribeModern{Group: names[i], Type: d.kind}, proof.None)
		},
		func(i int, reply any, err error) {
			if names[i] == "" {
				err = protocol.ErrInvalidGroupID
			}
			if err != nil {
				byName[names[i]] = d.failed(names[i], int16(protocol.CodeOf(err)), protocol.MessageOf(err))
				return
			}
			operations := shared.OperationsNotAsked
			if d.wantsOperations {
				operations = shared.AuthorizedOperations(req, shared.GroupOperations, kmsg.ACLResourceTypeGroup, names[i])
			}
			d.complete(reply.(*G), operations)
			byName[names[i]] = *reply.(*G)
		},
		func() kmsg.Response {
			for _, name := range d.names {
				*d.groups = append(*d.groups, byName[name])
			}
			return d.resp
		})
}

func (h *Groups) describeConsumers(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.ConsumerGroupDescribeRequest)
	resp := &kmsg.ConsumerGroupDescribeResponse{Version: body.Version}
	return description[kmsg.ConsumerGroupDescribeResponseGroup]{
		group.Consumer, body.Groups, body.IncludeAuthorizedOperations, resp, &resp.Groups, refusal.ConsumerGroup,
		func(g *kmsg.ConsumerGroupDescribeResponseGroup, operations int32) {
			g.AuthorizedOperations = operations
		},
	}.serve(h, req)
}

func (h *Groups) describeShares(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.ShareGroupDescribeRequest)
	resp := &kmsg.ShareGroupDescribeResponse{Version: body.Version}
	return description[kmsg.ShareGroupDescribeResponseGroup]{
		group.Share, body.GroupIDs, body.IncludeAuthorizedOperations, resp, &resp.Groups, refusal.ShareGroup,
		func(g *kmsg.ShareGroupDescribeResponseGroup, operations int32) { g.AuthorizedOperations = operations },
	}.serve(h, req)
}

// descriptionNotStored is the status of a topology description that the broker does not have.
const descriptionNotStored = 1

func (h *Groups) describeStreams(_ context.Context, req *server.Request) server.Answer {
	body := req.Body.(*kmsg.StreamsGroupDescribeRequest)
	resp := &kmsg.StreamsGroupDescribeResponse{Version: body.Version}
	return description[kmsg.StreamsGroupDescribeResponseGroup]{
		group.Streams, body.Groups, body.IncludeAuthorizedOperations, resp, &resp.Groups, refusal.StreamsGroup,
		func(g *kmsg.StreamsGroupDescribeResponseGroup, operations int32) {
			g.AuthorizedOperations = operations
			if body.IncludeTopologyDescription {
				g.TopologyDescriptionStatus = descriptionNotStored
			}
		},
	}.serve(h, req)
}
