package topiccmd

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
)

func newDeleteRecordsCommand() *cobra.Command {
	var flags cli.ClusterFlags
	var before string
	cmd := &cobra.Command{
		Use:   "delete-records TOPIC[/PARTITIONS] --before POSITION",
		Short: "Delete the oldest records of a topic or its partitions",
		Long: `Delete the records before a position, in all partitions of a topic or in the given ones.
The command shows the offsets and the number of records, and asks first, unless --yes is given.
Records that are produced after it has shown the offsets are never deleted.

--before takes an offset, end for all records, -N to keep the last N of each partition, a time
such as 2026-01-31T12:00:00Z, or a duration such as 7d. With a time, each partition keeps
everything from its first record at or after that time. An offset beyond the end of a partition
and a time in the future are refused.

The numbers count offsets, so they include transaction markers and compacted records.`,
		Example: `  klamm topic delete-records orders --before 7d --dry-run
  klamm topic delete-records orders/3 --before 1200 --yes`,
		Args: cli.OneArg("topic"), ValidArgsFunction: cli.CompleteFirst(flags.CompleteTopics),
		RunE: func(cmd *cobra.Command, args []string) error {
			if !cmd.Flags().Changed("before") {
				return cli.WrongArgs(cmd)
			}
			position, err := admin.ParsePosition(before, time.Now())
			if err != nil {
				return cli.Usagef("--before: %w", err)
			}
			return flags.WithTopics(cmd, args, func(ctx context.Context, c *admin.Client, topics map[string][]int32) error {
				topic, partitions := cli.OnlyTopic(topics)
				plan, err := c.PlanRecordDeletion(ctx, topic, partitions, position)
				if err != nil {
					return err
				}
				if plan.Records > 0 || flags.DryRun {
					question := fmt.Sprintf("Permanently delete %d record(s) of topic %s?", plan.Records, topic)
					if proceed, err := cli.Preview(cmd, &flags, plan, printRecordDeletion, question); !proceed {
						return err
					}
					if err := c.DeleteRecords(ctx, plan); err != nil {
						return err
					}
				}
				return cli.Show(cmd, &flags, plan, func(w io.Writer, plan *admin.RecordDeletion) error {
					_, err := fmt.Fprintf(w, "deleted %d record(s) of topic %s\n", plan.Records, plan.Topic)
					return err
				})
			})
		},
	}
	flags.Register(cmd)
	flags.RegisterDryRun(cmd)
	cmd.Flags().StringVar(&before, "before", "", "position of the first record to keep")
	return cmd
}

func printRecordDeletion(w io.Writer, plan *admin.RecordDeletion) error {
	table := cli.NewTable(w, "TOPIC", "PARTITION", "START OFFSET", "NEW START OFFSET", "DELETE", "KEEP")
	for _, p := range plan.Partitions {
		table.Row(plan.Topic, p.Partition, p.StartOffset, p.NewStartOffset, p.Records, p.HighWatermark-p.NewStartOffset)
	}
	return table.Flush()
}
