package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

func (h *handlers) electLeaders(c call) completion {
	req := c.body.(*kmsg.ElectLeadersRequest)
	// An empty list means no topics, and null means all.
	if req.Topics != nil && len(req.Topics) == 0 {
		return completed(kmsg.NewPtrElectLeadersResponse())
	}
	deadline := c.deadline(req.TimeoutMillis)
	return change(h, c, "leaders elected", deadline, h.Controller.ElectLeaders(req, c.caller.String(), deadline))
}
