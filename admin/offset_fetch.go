package admin

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/wait"
	"github.com/klamm/klamm/internal/wire"
	"github.com/klamm/klamm/protocol"
)

const (
	// refusalGrace is how long a coordinator may refuse a group's offsets after it has loaded the group. A new
	// coordinator of a healthy partition refuses them too, until its followers have fetched from it.
	refusalGrace = 2 * time.Second
	// offsetFetchBackoff is the pause before an OffsetFetch is repeated.
	offsetFetchBackoff = 250 * time.Millisecond
)

// offsetFetch returns the offsets of a group, whose coordinator is known to have served it at the time loadedAt.
// It waits for a coordinator that is moving or loading, and fails if a loaded one keeps refusing the offsets.
//
// It leaves only the versions before 8 and other failures to franz-go, because franz-go reads the metadata of all
// the group's topics and keeps it in its cache.
func (c *Client) offsetFetch(ctx context.Context, g GroupSummary, loadedAt time.Time) (*kmsg.OffsetFetchResponse, error) {
	for wasLoaded := false; ; {
		req := &kmsg.OffsetFetchRequest{Group: g.ID, Groups: []kmsg.OffsetFetchRequestGroup{{Group: g.ID, MemberEpoch: -1}}}
		response, err := c.neededBroker(g.Coordinator).Request(ctx, wire.OffsetFetchByName{OffsetFetchRequest: req})
		code := protocol.None
		if resp, _ := response.(*kmsg.OffsetFetchResponse); err == nil && len(resp.Groups) == 1 {
			if code = protocol.Error(resp.Groups[0].ErrorCode); code == protocol.None {
				return resp, nil
			}
		}
		retry := isCoordinatorChange(code)
		switch {
		case code == protocol.ErrCoordinatorLoadInProgress && wasLoaded && time.Since(loadedAt) >= refusalGrace:
			return nil, fmt.Errorf("%w: broker %d refuses the group's offsets, because its last commit is not replicated yet "+
				"(bring back the replicas of __consumer_offsets; klamm cluster health shows the missing brokers)", code, g.Coordinator)
		case code == protocol.ErrCoordinatorLoadInProgress:
			// The load may have ended after the response, so only the next response can be taken for a refusal.
			if wasLoaded = c.hasLoadedGroup(ctx, g); wasLoaded && time.Since(loadedAt) >= refusalGrace {
				continue
			}
		case retry, err != nil:
			wasLoaded = false
			found := c.adm.FindGroupCoordinators(ctx, g.ID)[g.ID]
			if found.Err == nil && found.NodeID != g.Coordinator {
				g.Coordinator, retry = found.NodeID, true
			}
			retry = retry || isCoordinatorChange(protocol.CodeOf(convert(found.Err, "")))
		}
		if !retry {
			return (&kmsg.OffsetFetchRequest{Group: g.ID}).RequestWith(ctx, c.kgo)
		}
		if !wasLoaded {
			loadedAt = time.Now()
		}
		if !wait.Sleep(ctx, offsetFetchBackoff) {
			return nil, cmp.Or(refusal(code, nil), ctx.Err())
		}
	}
}

// hasLoadedGroup reports whether the group's coordinator describes it. That tells a refusal from a load, which have
// the same error code in an OffsetFetch response.
func (c *Client) hasLoadedGroup(ctx context.Context, g GroupSummary) bool {
	resp, err := (&kmsg.DescribeGroupsRequest{Groups: []string{g.ID}}).RequestWith(ctx, c.neededBroker(g.Coordinator))
	return err == nil && len(resp.Groups) == 1 && !isCoordinatorChange(protocol.Error(resp.Groups[0].ErrorCode))
}

// isCoordinatorChange reports whether an error code means that the coordinator is moving or loading.
func isCoordinatorChange(code protocol.Error) bool {
	return code == protocol.ErrNotCoordinator || code == protocol.ErrCoordinatorNotAvailable ||
		code == protocol.ErrCoordinatorLoadInProgress
}
