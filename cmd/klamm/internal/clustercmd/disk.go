package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/cmd/klamm/internal/plans"
	"github.com/klamm/klamm/internal/base/grammar"
)

func newDiskCommand() *cobra.Command {
	return cli.Group("disk", "Show the sizes of log directories, and move replicas between them", newDiskListCommand(), newDiskMoveCommand())
}

func newDiskListCommand() *cobra.Command {
	var flags cli.ClusterFlags
	var replicas bool
	var dir string
	cmd := &cobra.Command{
		Use:   "list [BROKER...]",
		Short: "List log directories with their sizes and free space",
		Long: `List the log directories of the given brokers, or of all. SIZE is the sum of a directory's
replicas. FREE and TOTAL describe its volume, which may hold other files too. With --replicas,
the command lists the replicas instead, the largest first. The JSON always has both the
directories and their replicas.

The command needs Describe on the cluster. If a broker is down, it prints the others and exits
with code 1.`,
		Example: `  klamm broker disk list
  klamm broker disk list 2 --replicas --dir /mnt/disk1/kafka`,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			var brokers []int32
			if len(args) > 0 {
				if brokers, err = nodeIDs(cmd, args); err != nil {
					return err
				}
			}
			print := printDisks
			if replicas {
				print = printDiskReplicas
			}
			return flags.WithClient(cmd, func(ctx context.Context, c *admin.Client) error {
				usage, err := c.BrokerDisks(ctx, brokers...)
				if err != nil {
					return err
				}
				usage.Dirs = slices.DeleteFunc(usage.Dirs, func(d admin.LogDir) bool { return dir != "" && path.Clean(d.Path) != path.Clean(dir) })
				if dir != "" && len(usage.Dirs) == 0 {
					return errors.Join(fmt.Errorf("found no log directory %q; klamm broker disk list shows them", dir), cli.Incomplete(usage.Problems))
				}
				return errors.Join(cli.Show(cmd, &flags, usage, print), cli.Incomplete(usage.Problems))
			})
		},
	}
	flags.Register(cmd)
	cmd.Flags().BoolVar(&replicas, "replicas", false, "list the replicas in the directories")
	cmd.Flags().StringVar(&dir, "dir", "", "list only the log directories with this path")
	return cmd
}

func printDisks(w io.Writer, usage *admin.DiskUsage) error {
	table := cli.NewTable(w, "BROKER", "DIRECTORY", "STATE", "REPLICAS", "SIZE", "FREE", "TOTAL", "USED")
	for _, d := range usage.Dirs {
		state, used := "online", "?"
		if d.Error != "" {
			table.Row(d.Broker, d.Path, "offline", "?", "?", "?", "?", "?")
			continue
		} else if d.Cordoned {
			state = "cordoned"
		}
		if d.TotalBytes > 0 {
			used = fmt.Sprintf("%.0f %%", 100*(1-float64(d.FreeBytes)/float64(d.TotalBytes)))
		}
		table.Row(d.Broker, d.Path, state, len(d.Replicas), grammar.FormatSize(d.Bytes), grammar.FormatSize(d.FreeBytes), grammar.FormatSize(d.TotalBytes), used)
	}
	return table.Flush()
}

func printDiskReplicas(w io.Writer, usage *admin.DiskUsage) error {
	table := cli.NewTable(w, "BROKER", "DIRECTORY", "TOPIC", "PARTITION", "SIZE", "STATE")
	for _, d := range usage.Dirs {
		for _, r := range slices.SortedStableFunc(slices.Values(d.Replicas), func(a, b admin.ReplicaSize) int { return cmp.Compare(b.Bytes, a.Bytes) }) {
			state := "current"
			if r.Future {
				state = "moving in"
			}
			table.Row(d.Broker, d.Path, r.Topic, r.Partition, grammar.FormatSize(r.Bytes), state)
		}
	}
	return table.Flush()
}

func newDiskMoveCommand() *cobra.Command {
	var flags cli.ClusterFlags
	var broker, to string
	cmd := &cobra.Command{
		Use:   "move TOPIC[/PARTITIONS]... --broker ID --to DIRECTORY",
		Short: "Move replicas to another log directory of their broker",
		Long: `Move replicas to another log directory of the same broker, and wait until they have arrived.
A topic stands for all of its replicas on that broker. The replicas stay available. The command
shows its plan and asks first, unless --yes is given. It refuses a move that would fill the
target directory.

If the command is interrupted, the moves go on. To cancel one, move the replica to the
directory that it is still in. The broker config replica.alter.log.dirs.io.max.bytes.per.second
limits the rate.`,
		Example:           `  klamm broker disk move orders/0 --broker 2 --to /mnt/disk2/kafka`,
		Args:              cli.AtLeastOne("partition"),
		ValidArgsFunction: flags.CompleteTopics,
		RunE: func(cmd *cobra.Command, args []string) error {
			if broker == "" || to == "" {
				return cli.WrongArgs(cmd)
			}
			id, err := grammar.NodeID(broker)
			if err != nil {
				return cli.Usage(err)
			}
			return flags.WithTopics(cmd, args, func(ctx context.Context, c *admin.Client, topics map[string][]int32) error {
				plan, err := c.PlanDirMove(ctx, id, topics, to)
				if err != nil {
					return err
				}
				return moveToDir(ctx, cmd, &flags, c, plan)
			})
		},
	}
	flags.Register(cmd)
	flags.RegisterDryRun(cmd)
	cmd.Flags().StringVar(&broker, "broker", "", "broker that has the replicas")
	cmd.Flags().StringVar(&to, "to", "", "log directory, as klamm broker disk list prints it")
	return cmd
}

func moveToDir(ctx context.Context, cmd *cobra.Command, flags *cli.ClusterFlags, c *admin.Client, plan *admin.DirPlan) error {
	if len(plan.Moves) > 0 || flags.DryRun {
		if proceed, err := cli.Preview(cmd, flags, plan, printDirPlan, "Move these replicas?"); !proceed {
			return err
		}
		display := plans.NewDisplay(cmd.ErrOrStderr(), len(plan.Moves), plan.Bytes)
		err := c.MoveToDir(ctx, plan, display.Update)
		display.Erase()
		if err != nil {
			return err
		}
	}
	return cli.Show(cmd, flags, plan, func(w io.Writer, plan *admin.DirPlan) error {
		_, err := fmt.Fprintf(w, "moved %d replica(s) to %s on broker %d\n", len(plan.Moves), plan.To, plan.Broker)
		return err
	})
}

func printDirPlan(w io.Writer, plan *admin.DirPlan) error {
	table := cli.NewTable(w, "BROKER", "TOPIC", "PARTITION", "FROM", "TO", "COPY")
	for _, m := range plan.Moves {
		table.Row(plan.Broker, m.Topic, m.Partition, m.From, plan.To, grammar.FormatSize(m.Bytes))
	}
	return table.Flush()
}
