package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

func (h *handlers) createTopics(c call) answer {
	req := c.body.(*kmsg.CreateTopicsRequest)
	deadline := c.deadline(req.TimeoutMillis)
	return change(h, c, "topics created", deadline, h.Controller.CreateTopics(req, c.caller.String(), deadline))
}
