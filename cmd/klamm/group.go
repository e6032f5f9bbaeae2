package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"slices"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/explain"
	"github.com/klamm/klamm/internal/termsafe"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/protocol/client"
)

func newGroupCommand() *cobra.Command {
	return group("group", "Inspect consumer, share and streams groups", newGroupExplainCommand())
}

func newGroupExplainCommand() *cobra.Command {
	var flags reportFlags
	cmd := &cobra.Command{
		Use:   "explain GROUP",
		Short: "Show why a group rebalanced, and what it is waiting for",
		Long: `Show the recent rebalances of a classic, consumer, share or streams group, oldest first.
Each has its cause and the events that prolonged it: who joined, who left and why. While
the group is not stable, the command also lists the members that it is waiting for.

The coordinator keeps this history in memory, so it starts again when the coordinator
moves or restarts. Times are in UTC, by the coordinator's clock.

The command needs Describe on the group. It fails if the coordinator is a Kafka broker or
an older klamm, which keep no history.`,
		Example: `  klamm group explain billing -b localhost:9092
  klamm group explain billing -b localhost:9092 --json`,
		Args: oneArg("group ID"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args[0]) > math.MaxInt16 {
				return usagef("a group ID has at most %d bytes, not %d", math.MaxInt16, len(args[0]))
			}
			if err := flags.check(cmd); err != nil {
				return err
			}
			report := groupReport{ID: args[0]}
			err := flags.with(cmd.Context(), func(ctx context.Context, bootstrap *client.Conn) error {
				return report.fetch(ctx, bootstrap, flags.dial)
			})
			switch {
			case err != nil:
				return err
			case flags.asJSON:
				return writeJSON(cmd.OutOrStdout(), report)
			}
			return report.print(cmd.OutOrStdout())
		},
	}
	flags.register(cmd)
	return cmd
}

// groupReport is what klamm group explain prints.
type groupReport struct {
	ID          string `json:"group"`
	Coordinator int32  `json:"coordinator"`
	*explain.Group
}

// fetch fills in the report from the group's coordinator.
func (r *groupReport) fetch(ctx context.Context, bootstrap *client.Conn, dial func(context.Context, string) (*client.Conn, error)) error {
	address, err := r.findCoordinator(ctx, bootstrap)
	if err != nil {
		return err
	}
	conn, err := dial(ctx, address)
	if err != nil {
		return fmt.Errorf("connect to the coordinator, broker %d at %s: %w", r.Coordinator, address, err)
	}
	defer conn.Close()
	req := kmsg.NewPtrDescribeGroupsRequest()
	req.Groups = []string{r.ID}
	explain.Request(&req.UnknownTags)
	resp, err := req.RequestWith(ctx, conn)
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
	return r.whyNoReport(ctx, conn)
}

func (r *groupReport) findCoordinator(ctx context.Context, bootstrap *client.Conn) (address string, _ error) {
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.CoordinatorKeys = []string{r.ID}
	resp, err := req.RequestWith(ctx, bootstrap)
	if err != nil {
		return "", err
	}
	if len(resp.Coordinators) != 1 {
		return "", finalError{errors.New("the broker is too old: it does not serve version 4 of FindCoordinator")}
	}
	found := resp.Coordinators[0]
	if found.ErrorCode != 0 {
		return "", r.refused(protocol.Error(found.ErrorCode), found.ErrorMessage)
	}
	r.Coordinator = found.NodeID
	return net.JoinHostPort(found.Host, strconv.Itoa(int(found.Port))), nil
}

// whyNoReport asks ListGroups whether the group exists. Kafka's DescribeGroups also says
// that it does not if the group is not a classic one.
func (r *groupReport) whyNoReport(ctx context.Context, conn *client.Conn) error {
	resp, err := kmsg.NewPtrListGroupsRequest().RequestWith(ctx, conn)
	switch {
	case err != nil:
		return fmt.Errorf("ListGroups to broker %d: %w", r.Coordinator, err)
	case resp.ErrorCode != 0:
		return r.refused(protocol.Error(resp.ErrorCode), nil)
	case !slices.ContainsFunc(resp.Groups, func(g kmsg.ListGroupsResponseGroup) bool { return g.Group == r.ID }):
		return finalError{fmt.Errorf("group %q does not exist", r.ID)}
	}
	return finalError{fmt.Errorf("broker %d coordinates group %q but keeps no history of it, so it is a Kafka broker or an older klamm; "+
		"kafka-consumer-groups, kafka-share-groups or kafka-streams-groups --describe shows the current state", r.Coordinator, r.ID)}
}

// refused turns an error code into an error, which is final unless the coordinator is moving.
func (r *groupReport) refused(code protocol.Error, message *string) error {
	if message != nil {
		message = new(termsafe.Line(*message))
	}
	err := fmt.Errorf("group %q: %w", r.ID, refusal(code, message))
	switch code {
	case protocol.ErrNotCoordinator, protocol.ErrCoordinatorNotAvailable, protocol.ErrCoordinatorLoadInProgress:
		return err
	case protocol.ErrGroupAuthorizationFailed:
		err = fmt.Errorf("%w; the command needs Describe on the group", err)
	}
	return finalError{err}
}
