package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/controller/decide"
)

func (h *handlers) createPartitions(c call) completion {
	req := c.body.(*kmsg.CreatePartitionsRequest)
	deadline := c.deadline(req.TimeoutMillis)
	return h.withinQuota(c, func(admit decide.Admit) completion {
		return change(h, c, "partitions created", deadline, h.Controller.CreatePartitionsWithin(admit, req, c.caller.String(), deadline))
	})
}
