package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func (h *handlers) deleteTopics(c call) answer {
	req := c.body.(*kmsg.DeleteTopicsRequest)
	pending := h.Controller.DeleteTopics(req, c.caller.String(), c.deadline(req.TimeoutMillis))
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
