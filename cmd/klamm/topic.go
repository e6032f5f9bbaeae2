package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
)

func newTopicCommand() *cobra.Command {
	return group("topic", "Manage topics, and produce and consume records", newTopicCreateCommand(), newTopicListCommand(),
		newTopicDescribeCommand(), newTopicAlterCommand(), newTopicDeleteCommand(), newProduceCommand(), newConsumeCommand())
}

func newTopicCreateCommand() *cobra.Command {
	var flags clusterFlags
	var topic admin.NewTopic
	var configs []string
	cmd := &cobra.Command{
		Use:   "create TOPIC",
		Short: "Create a topic",
		Example: `  klamm topic create orders
  klamm topic create prices -p 12 -r 3 -c cleanup.policy=compact -b broker1:9092`,
		Args: oneArg("topic"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if cmd.Flags().Changed("partitions") && topic.Partitions < 1 || cmd.Flags().Changed("replication-factor") && topic.ReplicationFactor < 1 {
				return usagef("--partitions and --replication-factor must be at least 1; omit them for the broker's defaults")
			}
			topic.Name = args[0]
			if topic.Configs, err = parseAssignments(configs); err != nil {
				return err
			}
			return query(cmd, &flags, func(c *admin.Client, ctx context.Context) (admin.NewTopic, error) {
				return c.CreateTopic(ctx, topic)
			}, func(w io.Writer, t admin.NewTopic) error {
				_, err := fmt.Fprintf(w, "created topic %s: partitions %s, replication factor %s\n", t.Name, known(int64(t.Partitions)), known(int64(t.ReplicationFactor)))
				return err
			})
		},
	}
	flags.register(cmd)
	cmd.Flags().Int32VarP(&topic.Partitions, "partitions", "p", 0, "number of partitions (default num.partitions)")
	cmd.Flags().Int16VarP(&topic.ReplicationFactor, "replication-factor", "r", 0, "replicas of each partition (default default.replication.factor)")
	cmd.Flags().StringArrayVarP(&configs, "config", "c", nil, "topic config as KEY=VALUE (repeatable)")
	return cmd
}

func newTopicListCommand() *cobra.Command {
	var flags clusterFlags
	var internal bool
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List topics",
		Example: `  klamm topic list
  klamm topic list --internal --json`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return query(cmd, &flags, func(c *admin.Client, ctx context.Context) ([]admin.TopicSummary, error) {
				topics, err := c.Topics(ctx)
				if err == nil {
					warnIfStale(ctx, cmd, c)
				}
				return slices.DeleteFunc(topics, func(t admin.TopicSummary) bool { return t.Internal && !internal }), err
			}, printTopics)
		},
	}
	flags.register(cmd)
	cmd.Flags().BoolVar(&internal, "internal", false, "include internal topics")
	return cmd
}

func printTopics(w io.Writer, topics []admin.TopicSummary) error {
	table := newTable(w, "TOPIC", "PARTITIONS", "REPLICATION FACTOR", "UNDER-REPLICATED", "OFFLINE")
	for _, t := range topics {
		table.row(t.Name, t.Partitions, t.ReplicationFactor, t.UnderReplicated, t.Offline)
	}
	return table.Flush()
}

func newTopicDescribeCommand() *cobra.Command {
	var flags clusterFlags
	cmd := &cobra.Command{
		Use:     "describe TOPIC",
		Short:   "Show a topic's partitions, offsets and configs",
		Example: `  klamm topic describe orders`,
		Args:    oneArg("topic"), ValidArgsFunction: first(flags.completeTopics),
		RunE: func(cmd *cobra.Command, args []string) error {
			return flags.with(cmd, func(ctx context.Context, c *admin.Client) error {
				t, err := c.Topic(ctx, args[0])
				if err != nil {
					return err
				}
				warnIfStale(ctx, cmd, c)
				return errors.Join(show(cmd, &flags, t, printTopic), incomplete(t.Problems))
			})
		},
	}
	flags.register(cmd)
	return cmd
}

func printTopic(w io.Writer, t *admin.Topic) error {
	table := newTable(w)
	table.row("topic", t.Name)
	table.row("ID", t.ID)
	for _, entry := range t.Configs {
		table.row("config", entry.Name+"="+configValue(entry))
	}
	table.section("PARTITION", "LEADER", "EPOCH", "REPLICAS", "ISR", "OFFLINE", "START OFFSET", "HIGH WATERMARK")
	for _, p := range t.Partitions {
		table.row(p.Partition, orDash(int64(p.Leader)), p.LeaderEpoch, list(p.Replicas), list(p.ISR), list(p.OfflineReplicas), known(p.StartOffset), known(p.HighWatermark))
	}
	return table.Flush()
}

func newTopicAlterCommand() *cobra.Command {
	var flags clusterFlags
	var partitions int32
	var set, unset []string
	cmd := &cobra.Command{
		Use:   "alter TOPIC",
		Short: "Add partitions to a topic, or change its configs",
		Long: `Add partitions to a topic, or change its configs. Partitions cannot be removed, and adding
some changes the partition of most keys, so that asks first, unless --yes is given.`,
		Example: `  klamm topic alter orders --partitions 24
  klamm topic alter orders -c retention.ms=86400000 --unset retention.bytes`,
		Args: oneArg("topic"), ValidArgsFunction: first(flags.completeTopics),
		RunE: func(cmd *cobra.Command, args []string) error {
			changes, err := parseConfigChanges(set, unset)
			grow := cmd.Flags().Changed("partitions")
			if err != nil {
				return err
			} else if len(changes) == 0 && !grow {
				return usagef("%s needs --partitions, --config or --unset", cmd.CommandPath())
			}
			return flags.with(cmd, func(ctx context.Context, c *admin.Client) error {
				if grow {
					t, err := c.Topic(ctx, args[0])
					if err != nil {
						return err
					}
					if int(partitions) < len(t.Partitions) {
						return fmt.Errorf("topic %q has %d partitions, and none can be removed; create a new topic instead", t.Name, len(t.Partitions))
					}
					if grow = int(partitions) > len(t.Partitions); grow {
						if err := flags.approve(cmd, "Grow %s from %d to %d partitions? Most keys will go to another partition.", t.Name, len(t.Partitions), partitions); err != nil {
							return err
						}
					}
				}
				if len(changes) > 0 {
					if err := c.AlterConfigs(ctx, admin.TopicResource(args[0]), changes); err != nil {
						return err
					}
				}
				if grow {
					if err := c.SetPartitionCount(ctx, args[0], partitions); err != nil {
						return err
					}
				}
				return flags.report(cmd, "altered", "topic", args[0])
			})
		},
	}
	flags.register(cmd)
	flags.registerYes(cmd)
	cmd.Flags().Int32VarP(&partitions, "partitions", "p", 0, "new number of partitions")
	cmd.Flags().StringArrayVarP(&set, "config", "c", nil, "config to set, as KEY=VALUE (repeatable)")
	cmd.Flags().StringSliceVar(&unset, "unset", nil, "configs that return to their defaults")
	return cmd
}

func newTopicDeleteCommand() *cobra.Command {
	var flags clusterFlags
	cmd := &cobra.Command{
		Use:     "delete TOPIC",
		Short:   "Delete a topic and its records",
		Example: `  klamm topic delete orders --yes`,
		Args:    oneArg("topic"), ValidArgsFunction: first(flags.completeTopics),
		RunE: func(cmd *cobra.Command, args []string) error {
			return flags.with(cmd, func(ctx context.Context, c *admin.Client) error {
				if !flags.yes {
					t, err := c.Topic(ctx, args[0])
					if err != nil {
						return err
					}
					if err := flags.approve(cmd, "Delete topic %s, with %d partition(s), and all of its records?", t.Name, len(t.Partitions)); err != nil {
						return err
					}
				}
				if err := c.DeleteTopic(ctx, args[0]); err != nil {
					return err
				}
				return flags.report(cmd, "deleted", "topic", args[0])
			})
		},
	}
	flags.register(cmd)
	flags.registerYes(cmd)
	return cmd
}
