package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

func (h *handlers) unregisterBroker(c call) completion {
	req := c.body.(*kmsg.UnregisterBrokerRequest)
	pending := h.Controller.UnregisterBroker(protocol.NodeID(req.BrokerID), c.caller.String(), c.received.Add(requestTimeout))
	return func(ctx context.Context) (kmsg.Response, error) {
		resp := kmsg.NewPtrUnregisterBrokerResponse()
		_, err := pending.Wait(ctx)
		if err != nil {
			resp.ErrorCode, resp.ErrorMessage = h.code(err, kmsg.UnregisterBroker), protocol.MessageOf(err)
		} else {
			resp.ErrorMessage = new(string) // empty instead of null, as in Kafka
			h.observers.forget(protocol.NodeID(req.BrokerID))
		}
		return resp, err
	}
}
