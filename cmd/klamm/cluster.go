package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/internal/base/grammar"
)

func newClusterCommand() *cobra.Command {
	return group("cluster", "Check and rebalance a cluster", newHealthCommand(), newRebalanceCommand())
}

func newBrokerCommand() *cobra.Command {
	return group("broker", "List and decommission brokers", newBrokerListCommand(), newDecommissionCommand())
}

func newHealthCommand() *cobra.Command {
	var flags clusterFlags
	var limit time.Duration
	cmd := &cobra.Command{
		Use:   "health",
		Short: "Check the brokers, the quorum and all partitions",
		Long: `Check that all brokers are running, all voters have caught up, and every partition has a
leader and all of its replicas in sync. A replica that is being added need not be in sync. The
command asks each broker about its disks, its offline and damaged replicas, lost records, and
the age of the backup.

The exit code is 0 if the cluster is healthy, and otherwise 1. Warnings do not change it.`,
		Example: `  klamm cluster health
  klamm cluster health --wait 10m`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			flags.wait = limit > 0
			return flags.with(cmd, func(ctx context.Context, c *admin.Client) error {
				health, err := c.AwaitHealth(ctx, limit)
				if err != nil {
					return err
				}
				if err := show(cmd, &flags, health, printHealth); err != nil || health.Healthy {
					return err
				}
				return exitCode(1)
			})
		},
	}
	flags.register(cmd)
	durationFlag(cmd, &limit, "wait", 0, "how long to wait until the cluster is healthy")
	return cmd
}

func printHealth(w io.Writer, h *admin.Health) error {
	var running, voters []int32
	for _, b := range h.Brokers {
		if !b.Fenced && !slices.Contains(h.Unreachable, b.ID) {
			running = append(running, b.ID)
		}
	}
	table := newTable(w)
	table.row("cluster", h.ClusterID)
	table.row("healthy", h.Healthy)
	table.row("running brokers", list(running))
	if q := h.Quorum; q != nil {
		for _, v := range q.Voters {
			voters = append(voters, v.Node)
		}
		table.row("active controller", fmt.Sprintf("%d, in epoch %d", q.Leader, q.Epoch))
		table.row("voters", list(voters))
	}
	table.row("topics", h.Topics)
	table.row("partitions", h.Partitions)
	table.row("reassignments", h.Reassigning)
	if h.NotPreferred > 0 && !h.Stale {
		table.row("leaders", fmt.Sprintf("%d partition(s) are not led by their preferred replica; klamm partition elect --all changes that", h.NotPreferred))
	}
	if b := h.Backup; b != nil && b.AtomicMs == 0 {
		table.row("backup", "no atomic recovery point")
	} else if b != nil {
		table.row("backup", fmt.Sprintf("the newest atomic recovery point is %v old", (time.Duration(b.AgeMs)*time.Millisecond).Round(time.Second)))
	}
	table.notes("problem", h.Problems)
	table.notes("warning", h.Warnings)
	table.notes("not checked", h.Skipped)
	var sections []string
	for _, p := range h.Details {
		if !slices.Contains(sections, p.Help) {
			sections = append(sections, p.Help)
		}
	}
	table.notes("see", sections)
	return table.Flush()
}

const staleWarning = "this may be out of date, because the broker cannot reach an active controller; see klamm cluster health"

// warnIfStale qualifies what a command is about to show of brokers, leaders or ISRs.
func warnIfStale(ctx context.Context, cmd *cobra.Command, c *admin.Client) {
	if stale, err := c.MetadataIsStale(ctx); err == nil && stale {
		warnf(cmd, staleWarning)
	}
}

func newBrokerListCommand() *cobra.Command {
	var flags clusterFlags
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the registered brokers",
		Long: `List the registered brokers. A cordoned broker is running, but takes no new replicas. SIZE is the
sum of a broker's replicas, and FREE the free space of its log directories. The sizes, and
whether a broker is cordoned, are shown only if the principal has Describe on the cluster.

LEADERS counts the partitions that a broker leads, and PREFERRED those that it would lead
after klamm partition elect --all.`,
		Example: `  klamm broker list`,
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return query(cmd, &flags, func(c *admin.Client, ctx context.Context) ([]admin.BrokerUsage, error) {
				brokers, err := c.BrokerUsage(ctx)
				if err == nil {
					err = c.CountLeaders(ctx, brokers)
				}
				if err == nil {
					warnIfStale(ctx, cmd, c)
				}
				return brokers, err
			}, printBrokers)
		},
	}
	flags.register(cmd)
	return cmd
}

func printBrokers(w io.Writer, brokers []admin.BrokerUsage) error {
	sized := slices.ContainsFunc(brokers, func(b admin.BrokerUsage) bool { return b.Bytes >= 0 })
	table := newTable(w, append(withColumns([]any{"BROKER", "ADDRESS", "RACK", "STATE"}, sized, "REPLICAS", "SIZE", "FREE"), "LEADERS", "PREFERRED")...)
	for _, b := range brokers {
		cells := []any{b.ID, b.Address, b.Rack, brokerState(b.Broker, b.Cordoned)}
		cells = withColumns(cells, sized, known(int64(b.Replicas)), grammar.FormatSize(b.Bytes), grammar.FormatSize(b.FreeBytes))
		table.row(append(cells, b.Leaders, b.Preferred)...)
	}
	return table.Flush()
}

func brokerState(b admin.Broker, cordoned bool) string {
	switch {
	case b.Fenced:
		return "down"
	case cordoned:
		return "cordoned"
	}
	return "running"
}
