package clustercmd

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/cmd/klamm/internal/plans"
	"github.com/klamm/klamm/internal/base/grammar"
)

func newPartitionMoveCommand() *cobra.Command {
	var flags plans.Flags
	var to []string
	cmd := &cobra.Command{
		Use:   "move TOPIC[/PARTITIONS] --to BROKER,...",
		Short: "Move the replicas of a partition to the given brokers",
		Long: `Move the replicas of partitions to the given brokers. The first broker becomes the preferred
leader. --to needs as many brokers as the partition has replicas; klamm topic alter changes
that number.

` + plans.Help,
		Example: `  klamm partition move orders/0 --to 1,2,3 --dry-run
  klamm partition move orders/0,3 --to 4,2,3 --throttle 200MB --yes`,
		Args: cli.OneArg("partition"), ValidArgsFunction: cli.CompleteFirst(flags.CompleteTopics),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(to) == 0 {
				return cli.WrongArgs(cmd)
			}
			var brokers []int32
			for _, text := range to {
				id, err := grammar.NodeID(text)
				if err != nil {
					return cli.Usage(err)
				}
				brokers = append(brokers, id)
			}
			return flags.WithTopics(cmd, args, func(ctx context.Context, c *admin.Client, topics map[string][]int32) error {
				topic, partitions := cli.OnlyTopic(topics)
				plan, err := c.PlanMove(ctx, topic, partitions, brokers)
				if err != nil {
					return err
				}
				return flags.Execute(ctx, cmd, c, plan)
			})
		},
	}
	flags.RegisterPlan(cmd)
	cmd.Flags().StringSliceVar(&to, "to", nil, "brokers of the new replicas, the preferred leader first")
	return cmd
}
