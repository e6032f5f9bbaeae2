package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

func (h *handlers) alterClientQuotas(c call) completion {
	req := c.body.(*kmsg.AlterClientQuotasRequest)
	deadline := c.received.Add(requestTimeout)
	return change(h, c, "client quotas altered", deadline, h.Controller.AlterClientQuotas(req, c.caller.String(), deadline))
}
