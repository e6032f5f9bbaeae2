package failure

import (
	"context"
	"errors"

	"github.com/rs/zerolog"
)

// Warn begins a warning about work that has failed. It discards the warning if the work was canceled,
// because a shutdown or a client that has left needs no operator. An exceeded deadline is still logged.
func Warn(ctx context.Context, log zerolog.Logger) *zerolog.Event {
	if errors.Is(ctx.Err(), context.Canceled) {
		return nil // The methods of a nil event do nothing.
	}
	return log.Warn()
}
