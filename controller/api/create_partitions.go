package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

func (h *handlers) createPartitions(c call) answer {
	req := c.body.(*kmsg.CreatePartitionsRequest)
	deadline := c.deadline(req.TimeoutMillis)
	return change(h, c, "partitions created", deadline, h.Controller.CreatePartitions(req, c.caller.String(), deadline))
}
