package clustercmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/grammar"
)

func newCanStopCommand() *cobra.Command {
	var flags cli.ClusterFlags
	var wait time.Duration
	cmd := &cobra.Command{
		Use:   "can-stop NODE...",
		Short: "Check whether nodes can be stopped safely",
		Long: `Check whether the nodes of a running klamm or Kafka cluster can be stopped together.
Stopping them is safe if their partitions keep their acknowledged records and
min.insync.replicas in-sync replicas, and a majority of the voters remains. A voter counts if
it catches up within 5 s. If stopping them is not safe, the command lists the affected partitions:

  losing records   the next leader would lack records that were acknowledged with acks=1
  offline          no healthy in-sync replica would remain
  no acks=all      the ISR would be too small for producers with acks=all
  leaderless       the partition has no leader now, and may need one of these nodes

The exit code is 0 if it is safe, and 1 if it is not or the check failed. With --wait,
the command repeats the check while it is not safe, and a failed check has code 3.
The result holds only until another node fails.`,
		Example: `  klamm cluster can-stop 2 --bootstrap-server localhost:9092
  klamm cluster can-stop 2 --wait 10m && systemctl restart klamm`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			nodes, err := nodeIDs(cmd, args)
			if err != nil {
				return err
			}
			var check *admin.StopCheck
			err = flags.WithClientWithin(cmd, wait, func(ctx context.Context, c *admin.Client, remaining time.Duration) (err error) {
				check, err = c.AwaitCanStop(ctx, remaining, nodes...)
				return err
			})
			if err != nil && wait > 0 && !cli.IsUsage(err) {
				fmt.Fprintln(cmd.ErrOrStderr(), "klamm:", err)
				return cli.ExitCode(3)
			} else if err != nil {
				return err
			}
			if err := cli.Show(cmd, &flags, check, printStopCheck); err != nil || check.Safe {
				return err
			}
			return fmt.Errorf("not safe to stop node %s", cli.FormatIDs(nodes))
		},
	}
	flags.RegisterWaiting(cmd)
	cli.DurationFlag(cmd, &wait, "wait", 0, "how long to wait until it is safe")
	return cmd
}

func nodeIDs(cmd *cobra.Command, args []string) ([]int32, error) {
	if len(args) == 0 {
		return nil, cli.Usagef("%s takes one node or more; see %s --help", cmd.CommandPath(), cmd.CommandPath())
	}
	var nodes []int32
	for _, arg := range args {
		id, err := grammar.NodeID(arg)
		if err != nil {
			return nil, cli.Usage(err)
		}
		nodes = append(nodes, id)
	}
	slices.Sort(nodes)
	return slices.Compact(nodes), nil
}

func printStopCheck(w io.Writer, c *admin.StopCheck) error {
	if c.Safe {
		fmt.Fprintf(w, "%s can be stopped\n", cli.FormatIDs(c.Nodes))
		return nil
	}
	fmt.Fprintf(w, "without %s:\n", cli.FormatIDs(c.Nodes))
	if v := c.Voters; v.Concerned && v.Left < v.Needed {
		fmt.Fprintf(w, "  only %d of %d voters would remain, and a quorum needs %d\n", v.Left, v.All, v.Needed)
		for _, id := range v.Lagging {
			fmt.Fprintf(w, "  voter %d is down or lagging\n", id)
		}
	}
	table := cli.NewTable(w)
	for i, p := range c.Partitions {
		if i == 0 {
			table.Row("  TOPIC", "PARTITION", "WOULD BE", "LEADER", "ISR", "REPLICAS", "MIN ISR")
		}
		why := p.Why
		if p.LostRecords > 0 {
			why = fmt.Sprintf("%s (up to %d)", why, p.LostRecords)
		}
		table.Row("  "+p.Topic, p.Partition, why, p.Leader, cli.FormatIDs(p.ISR), cli.FormatIDs(p.Replicas), p.MinInSync)
	}
	table.Notes("next step", nextSteps(c))
	return table.Flush()
}

// nextSteps returns one piece of advice for each reason why the nodes cannot be stopped.
func nextSteps(c *admin.StopCheck) (steps []string) {
	byReason := map[string]bool{}
	add := func(reason, format string, args ...any) {
		if !byReason[reason] {
			byReason[reason], steps = true, append(steps, fmt.Sprintf(format, args...))
		}
	}
	const fewer = "stop fewer nodes at a time"
	wait := "start the nodes that are down, if any, and wait for their replicas: klamm cluster can-stop " + strings.ReplaceAll(cli.FormatIDs(c.Nodes), ",", " ") + " --wait 10m"
	switch v := c.Voters; {
	case !v.Concerned || v.Left >= v.Needed:
	case v.Left+len(v.Lagging) >= v.Needed:
		add(wait, "%s", wait)
	case v.All > v.Needed:
		add(fewer, fewer)
	default:
		add("voters", "with fewer than three voters, a stop is an outage of the metadata; accept that, or add voters with klamm cluster quorum add")
	}
	for _, p := range c.Partitions {
		others := len(slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool { return slices.Contains(c.Nodes, id) }))
		switch {
		case p.Why == "leaderless":
			add(p.Why, "first bring %s-%d online; klamm cluster health says how", p.Topic, p.Partition)
		case p.LostRecords > 0 && others >= p.MinInSync:
			add(p.Why, "let the followers of %s-%d catch up; start them if they are down, and check their throttles, disks and network", p.Topic, p.Partition)
		case others >= p.MinInSync:
			add(wait, "%s", wait)
		case len(p.Replicas) > p.MinInSync:
			add(fewer, fewer)
		case len(p.Replicas) == 1:
			add("only", "%s-%d has no other replica; accept its outage, or use another broker: klamm topic alter %[1]s -r 2, or klamm partition move %[1]s/%[2]d --to BROKER",
				p.Topic, p.Partition)
		default:
			add("all", "%s needs all of its replicas; run klamm config set topics/%[1]s min.insync.replicas=%d, or with a further broker klamm topic alter %[1]s -r %[3]d",
				p.Topic, len(p.Replicas)-1, len(p.Replicas)+1)
		}
	}
	return steps
}
