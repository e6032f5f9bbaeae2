package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

func (h *handlers) updateFeatures(c call) completion {
	req := c.body.(*kmsg.UpdateFeaturesRequest)
	deadline := c.received.Add(requestTimeout) // Kafka ignores the request's timeout
	return change(h, c, "features updated", deadline, h.Controller.UpdateFeatures(req, c.caller.String(), deadline))
}
