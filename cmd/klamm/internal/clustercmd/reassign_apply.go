package clustercmd

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/cmd/klamm/internal/plans"
)

func newReassignApplyCommand() *cobra.Command {
	var flags plans.Flags
	var revert, allowStale bool
	cmd := &cobra.Command{
		Use:   "apply FILE",
		Short: "Carry out a saved plan, or a file of kafka-reassign-partitions",
		Long: `Carry out a plan that cluster rebalance, broker decommission, topic alter or partition move has
written with --save, or the JSON of kafka-reassign-partitions, with its log_dirs. FILE may be -
for standard input. Partitions that are in place already are left alone, so a file can be
applied twice. --revert moves the replicas of a saved plan back.

The command refuses a stale plan. A plan is stale if one of its partitions has since been deleted,
created again or moved elsewhere. A plan to decommission a broker is also stale if it would leave
replicas on that broker.

` + plans.Help,
		Example: `  klamm cluster rebalance --save plan.json
  klamm partition reassign apply plan.json --dry-run
  klamm partition reassign apply plan.json --throttle 200MB --yes
  klamm partition reassign apply plan.json --revert
  klamm partition reassign apply from-kafka.json --save-undo back.json`,
		Args: cli.OneArg("file"),
		RunE: func(cmd *cobra.Command, args []string) error {
			file, err := cli.ReadInput(cmd, args[0], admin.ReadPlanFile)
			if err != nil {
				return err
			}
			if revert {
				if file, err = file.Reversed(); err != nil {
					return cli.Usagef("--revert: %w", err)
				}
			}
			return flags.WithClient(cmd, func(ctx context.Context, c *admin.Client) error {
				plan, err := c.PlanFromFile(ctx, file, allowStale)
				if err != nil {
					return err
				}
				return flags.Execute(ctx, cmd, c, plan)
			})
		},
	}
	flags.RegisterPlan(cmd)
	cmd.Flags().BoolVar(&revert, "revert", false, "move the replicas back to where they were when the plan was made")
	cmd.Flags().BoolVar(&allowStale, "allow-stale", false, "move the partitions that exist, although the cluster has changed")
	return cmd
}
