package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/controller/decide"
)

// withinQuota runs a change with the caller's controller_mutation_rate, and adds the
// throttle time to its response.
func (h *handlers) withinQuota(c call, run func(decide.Admit) completion) completion {
	quota := h.Quotas.Mutations(c.caller.principal, c.caller.clientID, c.body)
	finish := run(quota.Admit)
	return func(ctx context.Context) (kmsg.Response, error) {
		resp, err := finish(ctx)
		quota.Report(resp)
		return resp, err
	}
}
