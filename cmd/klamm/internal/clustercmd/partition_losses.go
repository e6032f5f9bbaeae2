package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/grammar"
)

// selectLosses returns the losses of the named topics and partitions, or all for no name.
func selectLosses(ctx context.Context, c *admin.Client, names []string) (admin.Losses, error) {
	all, err := c.Losses(ctx)
	if len(names) == 0 {
		return all, err
	}
	// A loss can outlive its topic, so the losses also decide what a name such as orders-0 means.
	var wanted []grammar.Topic
	for _, name := range names {
		meanings, err := grammar.Topics(name)
		if err != nil {
			return all, cli.Usage(err)
		}
		chosen := meanings[0]
		if len(meanings) > 1 && !slices.ContainsFunc(all.Losses, func(l admin.Loss) bool { return l.Topic == chosen.Name }) {
			if _, err := c.Topic(ctx, chosen.Name); err != nil {
				chosen = meanings[1]
			}
		}
		wanted = append(wanted, chosen)
	}
	all.Losses = slices.DeleteFunc(all.Losses, func(l admin.Loss) bool {
		return !slices.ContainsFunc(wanted, func(t grammar.Topic) bool {
			return t.Name == l.Topic && (t.Partitions == nil || slices.Contains(t.Partitions, l.Partition))
		})
	})
	return all, err
}

func newPartitionLossesCommand() *cobra.Command {
	var flags cli.ClusterFlags
	cmd := &cobra.Command{
		Use:   "losses [TOPIC[/PARTITION]...]",
		Short: "List lost records and their copies",
		Long: `List the records that partitions have lost or may have lost, until you acknowledge them.

A replica that truncates acknowledged records keeps a copy of them in its log directory. To
print the records, run klamm storage log dump --records PATH on that broker.`,
		Example: `  klamm partition losses
  klamm partition losses orders --json`,
		RunE: func(cmd *cobra.Command, args []string) error {
			return flags.WithClient(cmd, func(ctx context.Context, c *admin.Client) error {
				losses, err := selectLosses(ctx, c, args)
				if err == nil {
					err = cli.Show(cmd, &flags, losses, printLostRecords)
				}
				if err == nil {
					err = cli.Incomplete(losses.Problems)
				}
				return err
			})
		},
	}
	flags.Register(cmd)
	return cmd
}

func printLostRecords(w io.Writer, losses admin.Losses) error {
	if len(losses.Losses) == 0 {
		_, err := fmt.Fprintln(w, "no losses are recorded")
		return err
	}
	t := cli.NewTable(w, "PARTITION", "BROKER", "TIME", "OFFSETS", "KEPT BYTES", "PATH", "REASON")
	for _, l := range losses.Losses {
		offsets, path := fmt.Sprintf("%d to ?", l.From), ""
		if l.To > l.From {
			offsets = fmt.Sprintf("%d to %d", l.From, l.To-1)
		}
		if l.Bytes > 0 {
			path = l.Path
		}
		t.Row(fmt.Sprintf("%s-%d", l.Topic, l.Partition), l.Broker, l.Time.Format(time.RFC3339), offsets, l.Bytes, path, l.Reason)
	}
	return t.Flush()
}

func newPartitionAcknowledgeCommand() *cobra.Command {
	var flags cli.ClusterFlags
	var all bool
	cmd := &cobra.Command{
		Use:   "acknowledge {TOPIC[/PARTITION]... | --all}",
		Short: "Accept lost records and delete their copies",
		Long: `Remove losses from klamm partition losses and klamm cluster health, and permanently delete
the copies of their records. Such a copy may be the only one that is left, so the command
asks first, unless --yes is given.`,
		Example: `  klamm partition acknowledge orders/3
  klamm partition acknowledge --all --dry-run`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cli.NamesOrAll(cmd, args, all); err != nil {
				return err
			}
			if err := cli.CheckTopicSyntax(args); err != nil {
				return err
			}
			return flags.WithClient(cmd, func(ctx context.Context, c *admin.Client) error { return acknowledgeLosses(ctx, cmd, &flags, c, args) })
		},
	}
	flags.Register(cmd)
	flags.RegisterDryRun(cmd)
	cmd.Flags().BoolVar(&all, "all", false, "acknowledge the losses of all partitions")
	return cmd
}

func acknowledgeLosses(ctx context.Context, cmd *cobra.Command, flags *cli.ClusterFlags, c *admin.Client, names []string) error {
	for _, name := range names {
		// A name that is both a topic and a partition could delete the wrong copies.
		if _, err := c.ResolveTopics(ctx, name); err != nil {
			return err
		}
	}
	losses, err := selectLosses(ctx, c, names)
	if err != nil {
		return err
	}
	if len(losses.Losses) == 0 && len(names) > 0 {
		return errors.Join(errors.New("no such loss is recorded; klamm partition losses lists them"), cli.Incomplete(losses.Problems))
	}
	if len(losses.Losses) > 0 {
		if proceed, err := cli.Preview(cmd, flags, losses, printLostRecords, "Accept these losses, and permanently delete their copies?"); !proceed {
			return err
		}
		losses.Losses, err = c.AcknowledgeLosses(ctx, losses.Losses)
	}
	// A broker that is gone permanently must not make every acknowledgement fail.
	if err := cli.Incomplete(losses.Problems); err != nil {
		fmt.Fprintln(cmd.ErrOrStderr(), "klamm: warning:", err)
	}
	return errors.Join(err, cli.Show(cmd, flags, losses, func(w io.Writer, done admin.Losses) error {
		_, err := fmt.Fprintf(w, "acknowledged %d loss(es)\n", len(done.Losses))
		return err
	}))
}
