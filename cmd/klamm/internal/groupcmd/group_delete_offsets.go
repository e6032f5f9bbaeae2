package groupcmd

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
)

func newDeleteOffsetsCommand() *cobra.Command {
	var flags cli.ClusterFlags
	var texts []string
	cmd := &cobra.Command{
		Use:   "delete-offsets GROUP --topic TOPIC[/PARTITIONS]",
		Short: "Delete a group's offsets in topics that it no longer consumes",
		Long: `Delete a group's offsets in some topics or partitions, so that they no longer count towards its
lag. The command shows the offsets and asks first, unless --yes is given.

The group may have members, if none of them subscribes to these topics. A share group must
have no members, and its offsets can be deleted only for whole topics.`,
		Example: `  klamm group delete-offsets billing --topic orders --dry-run
  klamm group delete-offsets billing -t orders/0,3 -t refunds --yes`,
		Args: cli.OneArg("group ID"), ValidArgsFunction: cli.CompleteFirst(flags.CompleteGroups),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(texts) == 0 {
				return cli.WrongArgs(cmd)
			}
			return flags.WithTopics(cmd, texts, func(ctx context.Context, c *admin.Client, topics map[string][]int32) error {
				id, err := c.ResolveGroup(ctx, args[0])
				if err != nil {
					return err
				}
				plan, err := c.PlanOffsetDeletion(ctx, id, topics)
				if err != nil {
					return err
				}
				if proceed, err := cli.Preview(cmd, &flags, plan, printOffsetDeletion, fmt.Sprintf("Delete these offsets of group %q?", id)); !proceed {
					return err
				}
				if err := c.DeleteOffsets(ctx, plan); err != nil {
					return err
				}
				return cli.Show(cmd, &flags, plan, func(w io.Writer, plan *admin.OffsetDeletion) error {
					_, err := fmt.Fprintf(w, "deleted %d offset(s) of group %q\n", len(plan.Partitions), plan.Group)
					return err
				})
			})
		},
	}
	flags.Register(cmd)
	flags.RegisterDryRun(cmd)
	cmd.Flags().StringArrayVarP(&texts, "topic", "t", nil, "TOPIC, or TOPIC/PARTITION[,PARTITION...] (repeatable)")
	_ = cmd.RegisterFlagCompletionFunc("topic", flags.CompleteTopics) // the flag exists
	return cmd
}

func printOffsetDeletion(w io.Writer, plan *admin.OffsetDeletion) error {
	table := cli.NewTable(w, "TOPIC", "PARTITION", "OFFSET", "LAG")
	for _, p := range plan.Partitions {
		table.Row(p.Topic, p.Partition, cli.OrDash(p.Offset), cli.OrDash(p.Lag))
	}
	return table.Flush()
}
