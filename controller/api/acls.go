package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

func (h *handlers) createACLs(c call) completion {
	req := c.body.(*kmsg.CreateACLsRequest)
	deadline := c.received.Add(requestTimeout)
	return change(h, c, "ACLs created", deadline, h.Controller.CreateACLs(req, c.caller.String(), deadline))
}

func (h *handlers) deleteACLs(c call) completion {
	req := c.body.(*kmsg.DeleteACLsRequest)
	deadline := c.received.Add(requestTimeout)
	return change(h, c, "ACLs deleted", deadline, h.Controller.DeleteACLs(req, c.caller.String(), deadline))
}
