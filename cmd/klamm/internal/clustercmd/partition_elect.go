package clustercmd

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
)

func newPartitionElectCommand() *cobra.Command {
	var flags cli.ClusterFlags
	var all bool
	cmd := &cobra.Command{
		Use:   "elect {TOPIC[/PARTITIONS]... | --all}",
		Short: "Hand partitions to their preferred leaders",
		Long: `Hand partitions to their preferred leaders. The preferred leader is the first replica. It is
elected only if it is in sync, so no committed record is lost; otherwise the command handles the
other partitions and exits with code 1. It shows the elections and asks first, unless --yes is given.

klamm partition move changes the preferred leader. klamm partition recover holds an unclean
election for a partition that is offline.`,
		Example: `  klamm partition elect --all --dry-run
  klamm partition elect orders/0,3 --yes`,
		ValidArgsFunction: flags.CompleteTopics,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cli.NamesOrAll(cmd, args, all); err != nil {
				return err
			}
			return flags.WithTopics(cmd, args, func(ctx context.Context, c *admin.Client, topics map[string][]int32) error {
				return electPreferred(ctx, cmd, &flags, c, topics)
			})
		},
	}
	flags.Register(cmd)
	flags.RegisterDryRun(cmd)
	cmd.Flags().BoolVar(&all, "all", false, "elect the preferred leaders of all partitions")
	return cmd
}

func electPreferred(ctx context.Context, cmd *cobra.Command, flags *cli.ClusterFlags, c *admin.Client, topics map[string][]int32) error {
	elections, err := c.PlanElections(ctx, topics)
	if err != nil {
		return err
	}
	if flags.DryRun || len(failedElections(elections)) < len(elections) {
		if proceed, err := cli.Preview(cmd, flags, elections, printElections, "Elect these leaders?"); !proceed {
			return err
		}
		if elections, err = c.ElectPreferred(ctx, elections); err != nil {
			return err
		}
	}
	failed := failedElections(elections)
	err = cli.Show(cmd, flags, elections, func(w io.Writer, _ []admin.Election) error {
		_, err := fmt.Fprintf(w, "elected the preferred leaders of %d partition(s)\n", len(elections)-len(failed))
		return err
	})
	if err == nil && len(failed) > 0 {
		err = fmt.Errorf("%d partition(s) did not get their preferred leader, such as %s-%d: %s", len(failed), failed[0].Topic, failed[0].Partition, failed[0].Error)
	}
	return err
}

func failedElections(elections []admin.Election) []admin.Election {
	return slices.DeleteFunc(slices.Clone(elections), func(e admin.Election) bool { return e.Error == "" })
}

func printElections(w io.Writer, elections []admin.Election) error {
	if len(elections) == 0 {
		_, err := fmt.Fprintln(w, "the partitions have their preferred leaders")
		return err
	}
	table := cli.NewTable(w, "TOPIC", "PARTITION", "LEADER", "PREFERRED", "PROBLEM")
	for _, e := range elections {
		table.Row(e.Topic, e.Partition, cli.OrDash(int64(e.Leader)), e.Preferred, e.Error)
	}
	return table.Flush()
}
