package clustercmd

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
)

func newReassignCancelCommand() *cobra.Command {
	var flags cli.ClusterFlags
	var all bool
	cmd := &cobra.Command{
		Use:   "cancel {TOPIC[/PARTITIONS]... | --all}",
		Short: "Cancel reassignments, and remove their throttles",
		Long: `Cancel reassignments that are in progress. Each partition returns to the brokers that it had
before, though possibly in another order, and the new replicas are deleted. The command shows
the result and asks first, unless --yes is given.

A reassignment is not cancelled if none of the old replicas is in sync, because the new ones
may then have the last copy of some records. The command cancels the others, and exits with
code 1.

The balancer's moves are reassignments too. It leaves a partition alone for an hour after you
have cancelled its move, even a repair; klamm cluster balancer status shows what it is moving.

If no reassignment but the balancer's is left, the command removes all replication throttles.
So --all also removes throttles that were left behind.`,
		Example: `  klamm partition reassign cancel orders/0 --dry-run
  klamm partition reassign cancel --all --yes`,
		ValidArgsFunction: flags.CompleteTopics,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cli.NamesOrAll(cmd, args, all); err != nil {
				return err
			}
			return flags.WithTopics(cmd, args, func(ctx context.Context, c *admin.Client, topics map[string][]int32) error {
				return cancelReassignments(ctx, cmd, &flags, c, topics)
			})
		},
	}
	flags.RegisterWaiting(cmd)
	flags.RegisterDryRun(cmd)
	cmd.Flags().BoolVar(&all, "all", false, "cancel all reassignments")
	return cmd
}

// cancelled is the result of partition reassign cancel.
type cancelled struct {
	*admin.CancelPlan
	ThrottlesRemoved bool `json:"throttlesRemoved"`
}

func cancelReassignments(ctx context.Context, cmd *cobra.Command, flags *cli.ClusterFlags, c *admin.Client, topics map[string][]int32) error {
	plan, err := c.PlanCancel(ctx, topics)
	if err != nil {
		return err
	}
	var refused error
	if len(plan.Refused) > 0 {
		refused = fmt.Errorf("%d reassignment(s) cannot be cancelled: %s", len(plan.Refused), plan.Refused[0])
	}
	question := fmt.Sprintf("Cancel %d reassignment(s)?", len(plan.Partitions))
	if len(plan.Partitions) == 0 {
		question = "Remove all replication throttles?"
		if refused != nil {
			return refused
		}
	}
	if proceed, err := cli.Preview(cmd, flags, plan, printCancelPlan, question); !proceed {
		return err
	}
	result := cancelled{CancelPlan: plan}
	if result.ThrottlesRemoved, err = c.CancelReassignments(ctx, plan); err != nil {
		return err
	}
	if err := cli.Show(cmd, flags, result, printCancelled); err != nil {
		return err
	}
	return refused
}

func printCancelPlan(w io.Writer, plan *admin.CancelPlan) error {
	table := cli.NewTable(w)
	if len(plan.Partitions) > 0 {
		table.Row("TOPIC", "PARTITION", "MOVING TO", "RETURNS TO", "IN SYNC", "DELETED ON")
	} else {
		fmt.Fprintln(table, "No reassignments in progress.")
	}
	for _, p := range plan.Partitions {
		table.Row(p.Topic, p.Partition, cli.FormatIDs(p.Target), cli.FormatIDs(p.Replicas), cli.FormatIDs(p.ISR), cli.FormatIDs(p.Dropped))
	}
	table.Notes("refused", plan.Refused)
	table.Notes("warning", plan.Warnings)
	if plan.Remaining == 0 {
		table.Notes("note", []string{"all replication throttles are removed, because no reassignment will need them"})
	}
	return table.Flush()
}

func printCancelled(w io.Writer, c cancelled) error {
	throttles := "the throttles stay, because other reassignments are in progress"
	if c.ThrottlesRemoved {
		throttles = "removed all replication throttles"
	}
	_, err := fmt.Fprintf(w, "cancelled %d reassignment(s)\n%s\n", len(c.Partitions), throttles)
	return err
}
