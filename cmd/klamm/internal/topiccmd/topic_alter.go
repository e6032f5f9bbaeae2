package topiccmd

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/cmd/klamm/internal/plans"
)

func newTopicAlterCommand() *cobra.Command {
	var flags plans.Flags
	var partitions int32
	var factor int16
	var set, unset []string
	cmd := &cobra.Command{
		Use:   "alter TOPIC",
		Short: "Change a topic's partitions, replication factor or configs",
		Long: `Add partitions to a topic, or change its configs or its replication factor.

Partitions cannot be removed. Adding some changes the partition of most keys, so the command
asks first, unless --yes is given.

--replication-factor cannot be combined with the other changes. New replicas go to the racks
that have the fewest replicas of the partition. When the factor is lowered, replicas that are
out of sync are removed first.

` + plans.Help,
		Example: `  klamm topic alter orders --partitions 24
  klamm topic alter orders --replication-factor 3 --dry-run
  klamm topic alter orders --config retention.ms=86400000 --unset retention.bytes`,
		Args: cli.OneArg("topic"), ValidArgsFunction: cli.CompleteFirst(flags.CompleteTopics),
		RunE: func(cmd *cobra.Command, args []string) error {
			topic := cli.WholeTopic(args[0])
			changes, err := cli.ParseConfigChanges(set, unset)
			grow, resize := cmd.Flags().Changed("partitions"), cmd.Flags().Changed("replication-factor")
			switch {
			case err != nil:
				return err
			case resize && (grow || len(changes) > 0):
				return cli.Usagef("--replication-factor moves replicas, so it needs a command of its own, without --partitions, --config and --unset")
			case resize && factor < 1:
				return cli.Usagef("--replication-factor must be at least 1")
			case !resize && (flags.DryRun || slices.ContainsFunc([]string{"throttle", "save", "save-undo"}, cmd.Flags().Changed)):
				return cli.Usagef("--dry-run, --throttle, --save and --save-undo apply only to --replication-factor")
			case !resize && !grow && len(changes) == 0:
				return cli.Usagef("%s needs --partitions, --replication-factor, --config or --unset", cmd.CommandPath())
			}
			return flags.WithClient(cmd, func(ctx context.Context, c *admin.Client) error {
				if resize {
					plan, err := c.PlanReplicationFactor(ctx, topic, int(factor))
					if err != nil {
						return err
					}
					return flags.Execute(ctx, cmd, c, plan)
				}
				var made []cli.Change
				if grow {
					if made, err = approveGrowth(ctx, cmd, &flags.ClusterFlags, c, topic, partitions); err != nil {
						return err
					}
				}
				if len(changes) > 0 {
					configs, err := cli.AlterConfigs(ctx, cmd, c, admin.TopicResource(topic), changes)
					if err != nil {
						return err
					}
					made = append(made, configs...)
				}
				if grow && made[0].Old != made[0].New {
					if err := c.SetPartitionCount(ctx, topic, partitions); err != nil {
						return errors.Join(cli.PrintChanges(cmd.ErrOrStderr(), made[1:]), err) // the configs have changed
					}
				}
				return flags.ReportChanges(cmd, "altered", "topic", topic, made)
			})
		},
	}
	flags.RegisterPlan(cmd)
	cmd.Flags().Int32VarP(&partitions, "partitions", "p", 0, "new number of partitions")
	cmd.Flags().Int16VarP(&factor, "replication-factor", "r", 0, "new number of replicas of each partition")
	cli.ConfigsFlag(cmd, &set, "config to set, as KEY=VALUE (repeatable)")
	cmd.Flags().StringSliceVar(&unset, "unset", nil, "configs that return to their defaults")
	return cmd
}

// approveGrowth returns the change of a topic's partitions, and asks for approval if there will be more.
func approveGrowth(ctx context.Context, cmd *cobra.Command, flags *cli.ClusterFlags, c *admin.Client, topic string, partitions int32) ([]cli.Change, error) {
	t, err := c.Topic(ctx, topic)
	switch {
	case err != nil:
		return nil, err
	case int(partitions) < len(t.Partitions):
		return nil, fmt.Errorf("topic %q has %d partitions, and none can be removed; create a new topic instead", t.Name, len(t.Partitions))
	case int(partitions) > len(t.Partitions):
		err = flags.Approve(cmd, "Grow %s from %d to %d partitions? Most keys will go to another partition.", t.Name, len(t.Partitions), partitions)
	}
	return []cli.Change{{Name: "partitions", Old: fmt.Sprint(len(t.Partitions)), New: fmt.Sprint(partitions)}}, err
}
