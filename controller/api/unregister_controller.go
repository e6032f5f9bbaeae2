package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

func (h *handlers) unregisterController(c call) completion {
	req := c.body.(*kmsg.UnregisterControllerRequest)
	pending := h.Controller.UnregisterController(protocol.NodeID(req.ControllerID), c.caller.String(), c.received.Add(requestTimeout))
	return func(ctx context.Context) (kmsg.Response, error) {
		resp := kmsg.NewPtrUnregisterControllerResponse()
		_, err := pending.Wait(ctx)
		if err != nil {
			resp.ErrorCode, resp.ErrorMessage = h.code(err, kmsg.UnregisterController), protocol.MessageOf(err)
		} else {
			resp.ErrorMessage = new(string) // empty instead of null, as in Kafka
			h.observers.forget(protocol.NodeID(req.ControllerID))
		}
		return resp, err
	}
}
