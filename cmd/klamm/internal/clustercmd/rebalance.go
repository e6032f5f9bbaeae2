package clustercmd

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/cmd/klamm/internal/plans"
)

func newRebalanceCommand() *cobra.Command {
	return planCommand(&cobra.Command{
		Use:   "rebalance",
		Short: "Spread replicas, bytes and leaders evenly over racks and brokers",
		Long: `Spread each partition over as many racks as possible, and even out the brokers' numbers of
replicas, their bytes and their leaders, with few moves. A broker with less than an eighth of
its disk space free loses replicas to brokers that have more free space. The plan does not
take traffic into account.

` + plans.Help,
		Example: `  klamm cluster rebalance --dry-run
  klamm cluster rebalance --save plan.json
  klamm cluster rebalance --throttle 200MB --yes`,
		Args: cli.NoArgs,
	}, func(ctx context.Context, c *admin.Client, _ []string) (*admin.Plan, error) {
		return c.PlanRebalance(ctx)
	})
}

func newDecommissionCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "decommission ID...",
		Short: "Move all replicas off brokers, and remove them from the cluster",
		Long: `Move all replicas off brokers, keeping each partition spread over racks. A running broker is
cordoned, so that new topics avoid it. Once it is empty, stop it and run the command again to
unregister it. A broker that is down is emptied and unregistered in one run.

A node that is also a controller keeps its vote while it runs. In a dynamic quorum, the command
removes its vote and its registration as a controller when it unregisters the broker. Remove it
from controller.quorum.bootstrap.servers or klamm.quorum.controllers afterwards.

` + plans.Help,
		Example: `  klamm broker decommission 4 --dry-run
  klamm broker decommission 4 --throttle 200MB --yes`,
	}
	return planCommand(cmd, func(ctx context.Context, c *admin.Client, args []string) (*admin.Plan, error) {
		ids, err := nodeIDs(cmd, args)
		if err != nil {
			return nil, err
		}
		return c.PlanDecommission(ctx, ids...)
	})
}

func planCommand(cmd *cobra.Command, makePlan func(context.Context, *admin.Client, []string) (*admin.Plan, error)) *cobra.Command {
	var flags plans.Flags
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return flags.WithClient(cmd, func(ctx context.Context, c *admin.Client) error {
			plan, err := makePlan(ctx, c, args)
			if err != nil {
				return err
			}
			return flags.Execute(ctx, cmd, c, plan)
		})
	}
	flags.RegisterPlan(cmd)
	return cmd
}
