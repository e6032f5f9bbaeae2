package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/protocol"
)

func (h *handlers) alterPartitionReassignments(c call) completion {
	req := c.body.(*kmsg.AlterPartitionAssignmentsRequest)
	// For an empty request, Kafka checks neither the timeout nor the leadership, and responds with
	// an empty message instead of null.
	if len(req.Topics) == 0 {
		resp := kmsg.NewPtrAlterPartitionAssignmentsResponse()
		resp.ErrorMessage = new(string)
		return completed(resp)
	}
	deadline := c.deadline(req.TimeoutMillis)
	return change(h, c, "partitions reassigned", deadline, h.Controller.AlterPartitionReassignments(req, c.caller.String(), deadline))
}

func (h *handlers) listPartitionReassignments(c call) completion {
	req := c.body.(*kmsg.ListPartitionReassignmentsRequest)
	// Kafka ignores the request's timeout.
	pending := h.Controller.ListPartitionReassignments(req, c.received.Add(requestTimeout))
	return func(ctx context.Context) (kmsg.Response, error) {
		resp, err := pending.Wait(ctx)
		if err != nil {
			resp = kmsg.NewPtrListPartitionReassignmentsResponse()
			resp.ErrorCode, resp.ErrorMessage = h.code(err, kmsg.ListPartitionReassignments), protocol.MessageOf(err)
		}
		return resp, err
	}
}
