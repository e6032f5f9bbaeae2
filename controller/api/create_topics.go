package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/controller/decide"
)

func (h *handlers) createTopics(c call) completion {
	req := c.body.(*kmsg.CreateTopicsRequest)
	deadline := c.deadline(req.TimeoutMillis)
	return h.withinQuota(c, func(admit decide.Admit) completion {
		return change(h, c, "topics created", deadline, h.Controller.CreateTopicsWithin(admit, req, c.caller.String(), deadline))
	})
}
