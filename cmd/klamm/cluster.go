package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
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
leader and all of its replicas in sync. A replica that is being added does not count. Each
broker is asked about its disks, its offline and damaged replicas, and lost records.

The exit code is 0 if the cluster is healthy, and otherwise 1. Warnings do not count.`,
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
	table.notes("problem", h.Problems)
	table.notes("warning", h.Warnings)
	table.notes("not checked", h.Skipped)
	return table.Flush()
}

// warnIfStale qualifies what a command is about to show of brokers, leaders or ISRs.
func warnIfStale(ctx context.Context, cmd *cobra.Command, c *admin.Client) {
	if stale, err := c.MetadataIsStale(ctx); err == nil && stale {
		fmt.Fprintln(cmd.ErrOrStderr(), "klamm: warning: this may be out of date, because the broker cannot reach an active controller; see klamm cluster health")
	}
}

func newBrokerListCommand() *cobra.Command {
	var flags clusterFlags
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List the registered brokers",
		Example: `  klamm broker list`,
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return query(cmd, &flags, func(c *admin.Client, ctx context.Context) ([]admin.Broker, error) {
				brokers, err := c.Brokers(ctx)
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

func printBrokers(w io.Writer, brokers []admin.Broker) error {
	table := newTable(w, "BROKER", "ADDRESS", "RACK", "STATE")
	for _, b := range brokers {
		table.row(b.ID, b.Address, b.Rack, brokerState(b))
	}
	return table.Flush()
}

func brokerState(b admin.Broker) string {
	if b.Fenced {
		return "down"
	}
	return "running"
}
