package main

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
)

func newResetOffsetsCommand() *cobra.Command {
	var flags clusterFlags
	var reset admin.OffsetReset
	var to string
	var topics []string
	cmd := &cobra.Command{
		Use:   "reset-offsets GROUP {--to POSITION | --shift-by N}",
		Short: "Move the offsets of a group that has no members",
		Long: `Move the offsets of a group that has no members. The command shows the old and new offsets
and asks first, unless --yes is given.

--to takes start, end, an offset, -N for N offsets before the end, a time such as
2026-01-31T12:00:00Z, or a duration such as 15m. An offset outside a partition's log becomes
its nearest end. Without --topic, all partitions in which the group has an offset move.`,
		Example: `  klamm group reset-offsets billing --to start --dry-run
  klamm group reset-offsets billing --to 2h --topic orders
  klamm group reset-offsets billing --shift-by 1 --topic orders/3 --yes`,
		Args: oneArg("group ID"), ValidArgsFunction: first(flags.completeGroups),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if cmd.Flags().Changed("to") == cmd.Flags().Changed("shift-by") {
				return usagef("%s takes one of --to and --shift-by; see %[1]s --help", cmd.CommandPath())
			}
			if cmd.Flags().Changed("to") {
				position, err := admin.ParsePosition(to, time.Now())
				if reset.To = &position; err != nil {
					return usagef("--to: %w", err)
				}
			}
			reset.Group = args[0]
			if reset.Topics, err = parseTopicPartitions(topics); err != nil {
				return err
			}
			return flags.with(cmd, func(ctx context.Context, c *admin.Client) error {
				plan, err := c.PlanOffsetReset(ctx, reset)
				if err != nil {
					return err
				}
				if proceed, err := preview(cmd, &flags, plan, printOffsetPlan, "Commit these offsets?"); !proceed {
					return err
				}
				if err := c.ResetOffsets(ctx, plan); err != nil {
					return err
				}
				return show(cmd, &flags, plan, func(w io.Writer, plan *admin.OffsetPlan) error {
					_, err := fmt.Fprintf(w, "committed %d offset(s) for group %q\n", len(plan.Changes), plan.Group)
					return err
				})
			})
		},
	}
	flags.register(cmd)
	flags.registerDryRun(cmd)
	cmd.Flags().StringVar(&to, "to", "", "new position")
	cmd.Flags().Int64Var(&reset.Shift, "shift-by", 0, "number of offsets to skip, or if negative to read again")
	cmd.Flags().StringArrayVarP(&topics, "topic", "t", nil, "TOPIC, or TOPIC/PARTITION[,PARTITION...] (repeatable)")
	_ = cmd.RegisterFlagCompletionFunc("topic", flags.completeTopics) // the flag exists
	return cmd
}

// parseTopicPartitions maps topics to their partitions, or to nil for all. It also takes
// Kafka's TOPIC:PARTITIONS.
func parseTopicPartitions(specs []string) (map[string][]int32, error) {
	topics := make(map[string][]int32)
	for _, spec := range specs {
		topic, numbers, some := strings.Cut(strings.Replace(spec, ":", "/", 1), "/")
		partitions, seen := topics[topic]
		if seen && (partitions == nil || !some) {
			return nil, usagef("--topic names %q twice, and once with all partitions", topic)
		}
		for number := range strings.SplitSeq(numbers, ",") {
			if partition, err := strconv.ParseUint(number, 10, 31); err == nil {
				partitions = append(partitions, int32(partition))
			} else if some {
				return nil, usagef("--topic %q: expected TOPIC or TOPIC/PARTITION, such as orders/0,3", spec)
			}
		}
		topics[topic] = partitions
	}
	return topics, nil
}

func printOffsetPlan(w io.Writer, plan *admin.OffsetPlan) error {
	table := newTable(w, "TOPIC", "PARTITION", "OFFSET", "NEW OFFSET")
	for _, change := range plan.Changes {
		table.row(change.Topic, change.Partition, orDash(change.From), change.To)
	}
	return table.Flush()
}
