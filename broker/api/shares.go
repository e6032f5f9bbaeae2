package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/broker/coordinator/group"
	"github.com/klamm/klamm/broker/internal/share"
	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol/server"
)

// Shares serves the APIs of share groups, apart from their membership. broker.Shares makes one.
type Shares struct {
	Service *share.Service
	Image   func() *metadata.Image
	// Groups has the group coordinator, which knows the share partitions of each group.
	Groups *Groups
	// MaxBytes is fetch.max.bytes, and Quota applies consumer_byte_rate.
	MaxBytes int
	Quota    FetchQuota
}

// APIs returns the handlers' entries for a server.
func (h *Shares) APIs() []server.API {
	return []server.API{
		server.Serve(kmsg.ShareFetch, h.fetch),
		server.Serve(kmsg.ShareAcknowledge, h.acknowledge),
		server.Serve(kmsg.DescribeShareGroupOffsets, h.describeOffsets),
		server.Serve(kmsg.AlterShareGroupOffsets, h.alterOffsets),
		server.Serve(kmsg.DeleteShareGroupOffsets, h.deleteOffsets),
		h.stateAPI(kmsg.InitializeShareGroupState),
		h.stateAPI(kmsg.ReadShareGroupState),
		h.stateAPI(kmsg.WriteShareGroupState),
		h.stateAPI(kmsg.DeleteShareGroupState),
		h.stateAPI(kmsg.ReadShareGroupStateSummary),
	}
}

// stateAPI is one of the share coordinator's APIs. A request names only one group, so brokers pipeline those of
// many groups, which then share their commits. The shards keep the order of the requests.
func (h *Shares) stateAPI(key kmsg.Key) server.API {
	api := server.Serve(key, h.state)
	api.RunsAhead = true
	return api
}

func (h *Shares) state(_ context.Context, req *server.Request) server.Answer {
	respond := h.Service.Serve(req.Body)
	return server.Answer{Wait: func(ctx context.Context) server.Answer { return server.Answer{Response: respond(ctx)} }}
}

// call passes an event to a group's coordinator on this broker, and waits for the result.
func (h *Shares) call(ctx context.Context, groupID string, event any) (any, error) {
	return h.Groups.awaitInTime(ctx, h.Groups.submit(h.Image(), groupID, event))
}

// Initialize implements ShareState.
func (h *Shares) Initialize(req *kmsg.InitializeShareGroupStateRequest) {
	h.Service.Go(req, func(resp kmsg.Response) {
		// If the event is lost, a later heartbeat repeats the request.
		h.Groups.submit(h.Image(), req.GroupID, group.SharesInitialized{Request: req, Response: resp.(*kmsg.InitializeShareGroupStateResponse)})
	})
}

// Delete implements ShareState.
func (h *Shares) Delete(ctx context.Context, req *kmsg.DeleteShareGroupStateRequest) error {
	failed := h.Service.Delete(ctx, req)
	for _, t := range req.Topics {
		if err := failed[t.TopicID]; err != nil {
			return err
		}
	}
	return nil
}
