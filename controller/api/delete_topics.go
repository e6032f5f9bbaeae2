package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/controller/decide"
)

func (h *handlers) deleteTopics(c call) completion {
	return h.withinQuota(c, func(admit decide.Admit) completion { return h.deleteTopicsWithin(admit, c) })
}

func (h *handlers) deleteTopicsWithin(admit decide.Admit, c call) completion {
	req := c.body.(*kmsg.DeleteTopicsRequest)
	pending := h.Controller.DeleteTopicsWithin(admit, req, c.caller.String(), c.deadline(req.TimeoutMillis))
	return func(ctx context.Context) (kmsg.Response, error) {
		topics, err := pending.Wait(ctx)
		if err != nil {
			return h.failed(c, err), err
		}
		if topics.Offset >= 0 {
			h.changed(c, "topics deleted", topics.Response)
		}
		return topics.Response, nil
	}
}
