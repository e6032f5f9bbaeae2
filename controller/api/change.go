package api

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/controller"
	"github.com/klamm/klamm/internal/request/refusal"
	"github.com/klamm/klamm/protocol"
)

// change completes a client's metadata change, and logs it. It waits for Config.Applied, if that is
// set.
func change[R kmsg.Response](
	h *handlers, c call, what string, deadline time.Time, pending *controller.Pending[controller.Change[R]],
) completion {
	return func(ctx context.Context) (kmsg.Response, error) {
		done, err := pending.Wait(ctx)
		if err != nil {
			return h.failed(c, err), err
		}
		if done.Offset < 0 {
			return done.Response, nil
		}
		h.changed(c, what, done.Response)
		if h.Applied != nil {
			// The change is committed, so respond even if the broker does not apply it in time.
			ctx, cancel := context.WithDeadline(ctx, deadline)
			defer cancel()
			_ = h.Applied(ctx, done.Offset)
		}
		return done.Response, nil
	}
}

// failed returns the response to a call that has failed as a whole.
func (h *handlers) failed(c call, err error) kmsg.Response {
	api := kmsg.Key(c.body.Key())
	code, message := h.code(err, api), protocol.MessageOf(err)
	if api == kmsg.AlterClientQuotas && code == int16(protocol.ErrNotController) {
		message = new("This is not the correct controller for this cluster.") // Kafka uses this message only for this API
	}
	return refusal.Response(c.body, code, message)
}

// completed returns the completion of a call whose response is ready.
func completed(resp kmsg.Response) completion {
	return func(context.Context) (kmsg.Response, error) { return resp, nil }
}
