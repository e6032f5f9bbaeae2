package mirrorcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/termsafe"
	"github.com/klamm/klamm/internal/cluster/mirrorstate"
)

func newMirrorPromoteCommand() *cobra.Command {
	var flags sourceFlags
	var options admin.PromotionOptions
	cmd := &cobra.Command{
		Use:   "promote NAME {TOPIC... | --all} --source-config FILE",
		Short: "Make mirrored topics writable without loss",
		Long: `End the copy of topics, and make them writable. The command waits for the last records, writes the
final positions of the groups, and reads them back. It refuses while the source has writes, open
transactions, active members of the copied groups or too few in-sync replicas. It also refuses if a
group is in conflict, or a partition has stopped or is unverified. The copy then continues. If the
command is interrupted, run it again.

A promotion cannot be undone. Restart the clients for this cluster, because their producer IDs and
leader epochs belong to the source.`,
		Example: `  klamm mirror promote old --all --source-config old.properties
  klamm mirror promote old orders refunds --source-config old.properties --dry-run`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := selectForPromotion(cmd, args, &options); err != nil {
				return err
			}
			return flags.withSource(cmd, func(ctx context.Context, c, source *admin.Client) error {
				p, err := c.PlanPromotion(ctx, source, options)
				if err != nil {
					return err
				}
				return runPromotion(ctx, cmd, &flags.ClusterFlags, p, "Promote %d topic(s)? Their copy ends permanently.")
			})
		},
	}
	flags.register(cmd)
	registerPromotion(cmd, &flags.ClusterFlags, &options)
	cli.DurationFlag(cmd, &options.Quiet, "quiet-period", admin.DefaultQuiet, "how long the source must have no writes")
	cli.DurationFlag(cmd, &options.Quiet, "quiet", admin.DefaultQuiet, "the earlier name of --quiet-period")
	_ = cmd.Flags().MarkHidden("quiet") // the flag exists
	return cmd
}

func newMirrorFailoverCommand() *cobra.Command {
	var flags cli.ClusterFlags
	var options admin.PromotionOptions
	cmd := &cobra.Command{
		Use:   "failover NAME {TOPIC... | --all}",
		Short: "Make mirrored topics writable without the source",
		Long: `End the copy of topics at once, abort their open transactions, and make them writable. Records that
were not copied yet are missing, and consumers repeat some input. The command first lists the last
known lag and problems, and what retention is about to delete. A failover can commit a transaction in
one partition and abort it in another.

A topic with a partition that has no leader, or whose replicas do not respond, stays paused. The
others open, and the exit code is 1. Run the command again to continue. A failover cannot be undone.`,
		Example: `  klamm mirror failover primary --all --dry-run
  klamm mirror failover primary --all`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := selectForPromotion(cmd, args, &options); err != nil {
				return err
			}
			return flags.WithClient(cmd, func(ctx context.Context, c *admin.Client) error {
				p, err := c.PlanFailover(ctx, options)
				if err != nil {
					return err
				}
				return runPromotion(ctx, cmd, &flags, p, "Fail over %d topic(s)? What they lack of the source is never copied.")
			})
		},
	}
	flags.Register(cmd)
	registerPromotion(cmd, &flags, &options)
	return cmd
}

func registerPromotion(cmd *cobra.Command, flags *cli.ClusterFlags, options *admin.PromotionOptions) {
	flags.RegisterDryRun(cmd)
	cmd.Args = cli.AtLeastOne("name")
	cmd.Flags().BoolVar(&options.All, "all", false, "all topics of the mirror; it copies no new topics afterwards")
}

func selectForPromotion(cmd *cobra.Command, args []string, options *admin.PromotionOptions) error {
	if options.All == (len(args) > 1) {
		return cli.Usagef("%s takes the mirror's name, and either topics or --all", cmd.CommandPath())
	}
	if options.Quiet < 0 {
		return cli.Usagef("--quiet-period must not be negative")
	}
	options.Mirror, options.Topics = args[0], cli.WholeTopics(args[1:])
	options.OnWait = func(reason string) { fmt.Fprintln(cmd.ErrOrStderr(), "klamm: waiting:", termsafe.Line(reason)) }
	return nil
}

func runPromotion(ctx context.Context, cmd *cobra.Command, flags *cli.ClusterFlags, p *admin.Promotion, question string) error {
	if proceed, err := cli.Preview(cmd, flags, p, printPromotion, fmt.Sprintf(question, len(p.Topics))); !proceed {
		return err
	}
	shown := len(p.Warnings)
	err := p.Run(ctx)
	cli.WarnOfAll(cmd, p.Warnings[shown:])
	return errors.Join(err, cli.Show(cmd, flags, p, func(w io.Writer, p *admin.Promotion) error {
		for _, t := range p.Topics {
			if t.State == string(mirrorstate.Promoted) {
				fmt.Fprintln(w, "promoted topic", termsafe.Line(t.Name))
			}
		}
		return nil
	}))
}

func printPromotion(w io.Writer, p *admin.Promotion) error {
	header := []any{"TOPIC", "STATE", "PARTITIONS", "LAG"}
	if p.Failover {
		header = []any{"TOPIC", "STATE", "PARTITIONS", "LAST KNOWN LAG", "BEHIND", "TRANSACTIONS TO ABORT"}
	}
	table := cli.NewTable(w, header...)
	var problems []string
	live, kept := splitKept(p.Topics)
	for _, t := range slices.Concat(live, kept) {
		lag, open := int64(0), int64(0)
		for _, part := range t.Partitions {
			lag, open = lag+part.LastKnownLag, open+int64(part.OpenTransactions)
		}
		if slices.ContainsFunc(t.Partitions, func(part admin.MirrorPartition) bool { return part.LastKnownLag < 0 }) {
			lag = -1
		}
		if slices.ContainsFunc(t.Partitions, func(part admin.MirrorPartition) bool { return part.LogEndOffset < 0 }) {
			open = -1
		}
		row := []any{t.Name, t.State, len(t.Partitions), cli.OrUnknown(lag), roughly(t.BehindMs), cli.OrUnknown(open)}
		if t.State == string(mirrorstate.Promoted) {
			row = append(row[:3], "", "", "")
		} else if t.SourceDeleted {
			row[1], row[3], row[4] = keptState, "", ""
		}
		table.Row(row[:len(header)]...)
		for _, part := range t.Partitions {
			for _, note := range []string{part.Stopped, part.Unverified, part.Skipped} {
				if note != "" && !t.SourceDeleted {
					problems = append(problems, fmt.Sprintf("%s-%d: %s", t.Name, part.Partition, note))
				}
			}
			if part.Leader < 0 {
				problems = append(problems, fmt.Sprintf("%s-%d has no leader, so its topic cannot be promoted yet", t.Name, part.Partition))
			}
		}
	}
	if p.Failover {
		fmt.Fprintln(table, offsetsAge(p.OffsetsAgeMs))
	}
	table.Notes("problem", problems)
	table.Notes("warning", p.Warnings)
	return table.Flush()
}
