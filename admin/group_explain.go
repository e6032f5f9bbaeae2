package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/base/termsafe"
	"github.com/klamm/klamm/internal/wire/explain"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

// ExplainGroup returns a group's recent rebalances, and what it is waiting for. It fails
// if the coordinator is a Kafka broker, which keeps no history.
func (c *Client) ExplainGroup(ctx context.Context, id string) (*GroupHistory, error) {
	report := &GroupHistory{ID: id}
	return report, c.withBootstrapBroker(ctx, func(ctx context.Context, bootstrap *client.Conn) error {
		return report.fetch(ctx, bootstrap, c.broker)
	})
}

// GroupHistory is the history that a group's coordinator keeps.
type GroupHistory struct {
	ID          string `json:"group"`
	Coordinator int32  `json:"coordinator"`
	*explain.Group
}

// fetch fills in the report from the group's coordinator.
func (r *GroupHistory) fetch(ctx context.Context, bootstrap kmsg.Requestor, broker func(id int32) kmsg.Requestor) error {
	if err := r.findCoordinator(ctx, bootstrap); err != nil {
		return err
	}
	coordinator := broker(r.Coordinator)
	req := kmsg.NewPtrDescribeGroupsRequest()
	req.Groups = []string{r.ID}
	explain.Request(&req.UnknownTags)
	resp, err := req.RequestWith(ctx, coordinator)
	if err != nil {
		return fmt.Errorf("DescribeGroups to broker %d: %w", r.Coordinator, err)
	}
	if len(resp.Groups) != 1 {
		return finalError{fmt.Errorf("broker %d described %d groups instead of one", r.Coordinator, len(resp.Groups))}
	}
	described := &resp.Groups[0]
	if r.Group, err = explain.Read(&described.UnknownTags); err != nil {
		return finalError{fmt.Errorf("read the report of broker %d: %w", r.Coordinator, err)}
	}
	switch code := protocol.Error(described.ErrorCode); {
	case r.Group != nil:
		return nil
	case code != protocol.None && code != protocol.ErrGroupIDNotFound:
		return r.refused(code, described.ErrorMessage)
	}
	return r.whyNoReport(ctx, coordinator)
}

func (r *GroupHistory) findCoordinator(ctx context.Context, bootstrap kmsg.Requestor) error {
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.CoordinatorKeys = []string{r.ID}
	resp, err := req.RequestWith(ctx, bootstrap)
	if err != nil {
		return err
	}
	if len(resp.Coordinators) != 1 {
		return finalError{errors.New("the broker is too old: it does not serve version 4 of FindCoordinator")}
	}
	found := resp.Coordinators[0]
	if found.ErrorCode != 0 {
		return r.refused(protocol.Error(found.ErrorCode), found.ErrorMessage)
	}
	r.Coordinator = found.NodeID
	return nil
}

// whyNoReport asks ListGroups whether the group exists. Kafka's DescribeGroups also says
// that it does not if the group is not a classic one.
func (r *GroupHistory) whyNoReport(ctx context.Context, coordinator kmsg.Requestor) error {
	resp, err := kmsg.NewPtrListGroupsRequest().RequestWith(ctx, coordinator)
	switch {
	case err != nil:
		return fmt.Errorf("ListGroups to broker %d: %w", r.Coordinator, err)
	case resp.ErrorCode != 0:
		return r.refused(protocol.Error(resp.ErrorCode), nil)
	case !slices.ContainsFunc(resp.Groups, func(g kmsg.ListGroupsResponseGroup) bool { return g.Group == r.ID }):
		return finalError{fmt.Errorf("group %q does not exist", r.ID)}
	}
	return finalError{fmt.Errorf("broker %d coordinates group %q but keeps no history of it, so it is a Kafka broker or an older klamm; "+
		"klamm group describe shows the current state", r.Coordinator, r.ID)}
}

// refused turns an error code into an error, which is final unless the coordinator is moving.
func (r *GroupHistory) refused(code protocol.Error, message *string) error {
	if message != nil {
		message = new(termsafe.Line(*message))
	}
	err := fmt.Errorf("group %q: %w", r.ID, refusal(code, message))
	switch {
	case isCoordinatorChange(code):
		return err
	case code == protocol.ErrGroupAuthorizationFailed:
		err = fmt.Errorf("%w; the command needs Describe on the group", err)
	}
	return finalError{err}
}
