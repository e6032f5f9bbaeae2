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
its nearest end, and the plan marks it as clamped.

Without --topic, the command moves the offsets that the group has. With --topic, it also sets
offsets that the group lacks, and creates the group if it does not exist.`,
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
			return flags.withTopics(cmd, topics, func(ctx context.Context, c *admin.Client, selected map[string][]int32) (err error) {
				reset.Topics = selected
				if reset.Group, err = c.ResolveGroup(ctx, args[0]); err != nil {
					return err
				}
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
					kind := "group"
					if plan.NewGroup {
						kind = "the new group"
					}
					_, err := fmt.Fprintf(w, "committed %d offset(s) for %s %q\n", len(plan.Changes), kind, plan.Group)
					return err
				})
			})
		},
	}
	flags.register(cmd)
	flags.registerDryRun(cmd)
	cmd.Flags().StringVar(&to, "to", "", "position to which the offsets move")
	cmd.Flags().Var((*offsetValue)(&reset.Shift), "shift-by", "number of offsets to move forward; a negative number moves back")
	cmd.Flags().StringArrayVarP(&topics, "topic", "t", nil, "TOPIC, or TOPIC/PARTITION[,PARTITION...] (repeatable)")
	_ = cmd.RegisterFlagCompletionFunc("topic", flags.completeTopics) // the flag exists
	return cmd
}

func printOffsetPlan(w io.Writer, plan *admin.OffsetPlan) error {
	clamped := slices.ContainsFunc(plan.Changes, func(c admin.OffsetChange) bool { return c.Clamped })
	table := newTable(w, withColumns([]any{"TOPIC", "PARTITION", "OFFSET", "NEW OFFSET"}, clamped, "NOTE")...)
	for _, change := range plan.Changes {
		note := ""
		if change.Clamped {
			note = "clamped: the position is outside the log"
		}
		table.row(withColumns([]any{change.Topic, change.Partition, orDash(change.From), change.To}, clamped, note)...)
	}
	if plan.NewGroup {
		table.notes("note", []string{fmt.Sprintf("group %q does not exist, and will be created; klamm group list shows the groups", plan.Group)})
	}
	if plan.Omitted > 0 {
		table.notes("note", []string{fmt.Sprintf("%d partition(s) of these topics have no offset, and get none; name the topic with --topic to include them", plan.Omitted)})
	}
	return table.Flush()
}
