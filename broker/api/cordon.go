package api

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/failure"
	"github.com/klamm/klamm/metadata"
)

// cordonTimeout keeps a client from timing out on a committed change if the controller fails just after it.
const cordonTimeout = 5 * time.Second

// changesCordon reports whether a broker's proposed configs change cordoned.log.dirs.
func (a *Admin) changesCordon(res metadata.Resource, props map[string]string) bool {
	const key = "cordoned.log.dirs"
	before, wasSet := a.Image().Config(res, key)
	after, isSet := props[key]
	return before != after || wasSet != isSet
}

// awaitCordon delays the response to such a change, so that it applies to the client's next topic.
func (a *Admin) awaitCordon(ctx context.Context, _ kmsg.Response) {
	ctx, cancel := context.WithTimeout(ctx, cordonTimeout)
	defer cancel()
	if err := a.AwaitCordon(ctx); err != nil {
		failure.Warn(ctx, a.Log).Err(err).Msg("responding to a change of cordoned.log.dirs before the controller has recorded the directories")
	}
}
