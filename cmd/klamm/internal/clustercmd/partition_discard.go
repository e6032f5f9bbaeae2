package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
)

func newPartitionDiscardCommand() *cobra.Command {
	var flags cli.ClusterFlags
	var all bool
	var without []int32
	cmd := &cobra.Command{
		Use:   "discard-damage {TOPIC[/PARTITION]... | --all}",
		Short: "Give up damaged records that no replica has",
		Long: `Permanently give up the damaged records that no replica can supply, so that consumers skip
them. The command lists their offsets and asks first, unless --yes is given. The damaged bytes
move to .corrupt files.

It leaves a partition unchanged while one of its replicas is offline or does not respond, or if
another replica has the records. It then exits with 1. It needs Alter on the cluster, and
Describe on the topics.`,
		Example: `  klamm partition discard-damage orders/3
  klamm partition discard-damage --all --dry-run`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cli.NamesOrAll(cmd, args, all); err != nil {
				return err
			}
			if err := cli.CheckTopicSyntax(args); err != nil {
				return err
			}
			return flags.WithClient(cmd, func(ctx context.Context, c *admin.Client) error {
				return discardDamage(ctx, cmd, &flags, c, args, without)
			})
		},
	}
	flags.Register(cmd)
	flags.RegisterDryRun(cmd)
	cmd.Flags().BoolVar(&all, "all", false, "give up the damaged records of all partitions")
	cmd.Flags().Int32SliceVar(&without, "without-broker", nil, "IDs of brokers that cannot be asked, and will never supply the records")
	return cmd
}

const discardQuestion = `Keys and committed offsets among these records can vanish or return to an earlier value.
Tombstones among them lose their effect. A transaction that loses its marker can change its outcome,
also outside these offsets: aborted records can appear, and committed ones can vanish.
Permanently give up these records?`

func discardDamage(ctx context.Context, cmd *cobra.Command, flags *cli.ClusterFlags, c *admin.Client, names []string, without []int32) error {
	topics, err := c.ResolveTopics(ctx, names...)
	if err != nil {
		return err
	}
	plan, err := c.PlanDiscard(ctx, admin.DiscardOptions{Topics: topics, WithoutBrokers: without})
	if err != nil {
		return err
	}
	switch {
	case len(plan.Replicas) > 0:
	case len(names) > 0 && len(plan.Problems) == 0:
		return errors.New("no such partition is damaged; klamm cluster health lists those that are")
	default:
		return errors.Join(cli.Show(cmd, flags, plan, printDiscardPlan), cli.Incomplete(plan.Problems))
	}
	proceed, err := cli.Preview(cmd, flags, plan, printDiscardPlan, discardQuestion)
	if proceed {
		plan.Replicas, err = c.DiscardDamage(ctx, plan)
		err = errors.Join(err, cli.Show(cmd, flags, plan, func(w io.Writer, done admin.DiscardPlan) error {
			_, err := fmt.Fprintf(w, "discarded the damage of %d replica(s)\n", len(done.Replicas))
			return err
		}))
	}
	return errors.Join(err, cli.Incomplete(plan.Problems))
}

func printDiscardPlan(w io.Writer, plan admin.DiscardPlan) error {
	if len(plan.Replicas) == 0 {
		_, err := fmt.Fprintln(w, "nothing to discard")
		return err
	}
	t := cli.NewTable(w, "PARTITION", "BROKER", "LOST OFFSETS")
	var unasked []int32
	for _, r := range plan.Replicas {
		unasked = append(unasked, r.WithoutBrokers...)
		for _, offsets := range r.Ranges {
			t.Row(fmt.Sprintf("%s-%d", r.Topic, r.Partition), r.Broker, offsets.String())
		}
	}
	if len(unasked) > 0 {
		slices.Sort(unasked)
		t.Notes("warning", []string{"broker(s) " + cli.FormatIDs(slices.Compact(unasked)) +
			" may still have these records, so the replicas will differ if they return with their disks; klamm cluster health will list a loss"})
	}
	return t.Flush()
}
