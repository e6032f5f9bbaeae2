package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/protocol"
)

// incrementalAlterConfigs sets this node's log levels directly, whether or not it is the active
// controller, because they are not in the metadata log. The other resources go to the controller,
// and come first in the response.
func (h *handlers) incrementalAlterConfigs(c call) completion {
	req := *c.body.(*kmsg.IncrementalAlterConfigsRequest)
	var loggers []kmsg.IncrementalAlterConfigsResponseResource
	loggers, req.Resources = h.alterLoggers(&req)
	if len(loggers) > 0 && len(req.Resources) == 0 {
		resp := kmsg.NewPtrIncrementalAlterConfigsResponse()
		resp.Resources = loggers
		return completed(resp)
	}
	deadline := c.received.Add(requestTimeout)
	c.body = &req
	alter := h.Controller.IncrementalAlterConfigsDirect
	if c.request.Forwarded {
		alter = h.Controller.IncrementalAlterConfigs
	}
	finish := change(h, c, "configs altered", deadline, alter(&req, c.caller.String(), deadline))
	return func(ctx context.Context) (kmsg.Response, error) {
		resp, err := finish(ctx)
		whole := resp.(*kmsg.IncrementalAlterConfigsResponse)
		whole.Resources = append(whole.Resources, loggers...)
		return whole, err
	}
}

func alteredConfigs(
	r kmsg.IncrementalAlterConfigsRequestResource, code int16, message *string,
) kmsg.IncrementalAlterConfigsResponseResource {
	result := kmsg.NewIncrementalAlterConfigsResponseResource()
	result.ResourceType, result.ResourceName = r.ResourceType, r.ResourceName
	result.ErrorCode, result.ErrorMessage = code, message
	return result
}

// alterLoggers applies a request's logger changes. It returns their results, and the resources of
// other types.
func (h *handlers) alterLoggers(
	req *kmsg.IncrementalAlterConfigsRequest,
) (done []kmsg.IncrementalAlterConfigsResponseResource, rest []kmsg.IncrementalAlterConfigsRequestResource) {
	for _, r := range req.Resources {
		if int8(r.ResourceType) != metadata.ResourceBrokerLogger {
			rest = append(rest, r)
			continue
		}
		err := h.Loggers.Alter(r.ResourceName, r.Configs, req.ValidateOnly)
		done = append(done, alteredConfigs(r, int16(protocol.CodeOf(err)), protocol.MessageOf(err)))
	}
	return done, rest
}

func (h *handlers) alterConfigs(c call) completion {
	req := c.body.(*kmsg.AlterConfigsRequest)
	deadline := c.received.Add(requestTimeout)
	alter := h.Controller.AlterConfigsDirect
	if c.request.Forwarded {
		alter = h.Controller.AlterConfigs
	}
	return change(h, c, "configs altered", deadline, alter(req, c.caller.String(), deadline))
}
