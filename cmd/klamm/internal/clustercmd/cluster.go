package clustercmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/base/saturate"
	"github.com/klamm/klamm/internal/manual"
)

// New returns the command klamm cluster.
func New() *cobra.Command {
	return cli.Group("cluster", "Check health, rebalance, and manage the quorum and features",
		newHealthCommand(), newCanStopCommand(), newRebalanceCommand(), newBalancerCommand(), newQuorumCommand(), newFeatureCommand())
}

// NewBroker returns the command klamm broker.
func NewBroker() *cobra.Command {
	return cli.Group("broker", "List and decommission brokers, and manage their disks",
		newBrokerListCommand(), newDecommissionCommand(), newDiskCommand())
}

func newHealthCommand() *cobra.Command {
	var flags cli.ClusterFlags
	var limit time.Duration
	cmd := &cobra.Command{
		Use:   "health",
		Short: "Check the brokers, the quorum and all partitions",
		Long: `Check that all brokers are running, all voters have caught up, and every partition has a
leader and all of its replicas in sync. A replica that is being added need not be in sync. The
command asks each broker about its disks, its offline and damaged replicas, lost records, and
the age of the backup.

The exit code is 0 if the cluster is healthy, and otherwise 1. Warnings do not change it.`,
		Example: `  klamm cluster health
  klamm cluster health --wait 10m`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			flags.Wait = limit > 0
			return flags.WithClientWithin(cmd, limit, func(ctx context.Context, c *admin.Client, remaining time.Duration) error {
				health, err := c.AwaitHealth(ctx, remaining)
				if err != nil {
					return err
				}
				if err := cli.Show(cmd, &flags, health, printHealth); err != nil || health.Healthy {
					return err
				}
				return cli.ExitCode(1)
			})
		},
	}
	flags.Register(cmd)
	cli.DurationFlag(cmd, &limit, "wait", 0, "how long to wait until the cluster is healthy")
	return cmd
}

func printHealth(w io.Writer, h *admin.Health) error {
	var running, voters []int32
	for _, b := range h.Brokers {
		if !b.Fenced && !slices.Contains(h.Unreachable, b.ID) {
			running = append(running, b.ID)
		}
	}
	table := cli.NewTable(w)
	table.Row("cluster", h.ClusterID)
	table.Row("healthy", h.Healthy)
	table.Row("running brokers", cli.FormatIDs(running))
	if q := h.Quorum; q != nil {
		for _, v := range q.Voters {
			voters = append(voters, v.Node)
		}
		table.Row("active controller", fmt.Sprintf("%d, in epoch %d", q.Leader, q.Epoch))
		table.Row("voters", cli.FormatIDs(voters))
	}
	table.Row("topics", h.Topics)
	table.Row("partitions", h.Partitions)
	table.Row("reassignments", h.Reassigning)
	if h.NotPreferred > 0 && !h.Stale {
		table.Row("leaders", fmt.Sprintf("%d partition(s) are not led by their preferred replica; klamm partition elect --all changes that", h.NotPreferred))
	}
	if b := h.Backup; b != nil && b.AtomicMs == 0 {
		table.Row("backup", "no atomic recovery point")
	} else if b != nil {
		table.Row("backup", fmt.Sprintf("the newest atomic recovery point is %v old", saturate.Millis(b.AgeMs).Round(time.Second)))
	}
	table.Notes("problem", h.Problems)
	table.Notes("warning", h.Warnings)
	table.Notes("not checked", h.Skipped)
	var sections []string
	for _, p := range h.Details {
		if section := manual.WithCommand(p.Help); !slices.Contains(sections, section) {
			sections = append(sections, section)
		}
	}
	table.Notes("see", sections)
	return table.Flush()
}

func newBrokerListCommand() *cobra.Command {
	var flags cli.ClusterFlags
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the registered brokers",
		Long: `List the registered brokers. A cordoned broker is running, but takes no new replicas. SIZE is the
sum of a broker's replicas, and FREE the free space of its log directories. The sizes, and
whether a broker is cordoned, are shown only if the principal has Describe on the cluster.

LEADERS counts the partitions that a broker leads, and PREFERRED those that it would lead
after klamm partition elect --all.`,
		Example: `  klamm broker list`,
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.Query(cmd, &flags, func(c *admin.Client, ctx context.Context) ([]admin.BrokerUsage, error) {
				brokers, err := c.BrokerUsage(ctx)
				if err == nil {
					err = c.CountLeaders(ctx, brokers)
				}
				if err == nil {
					cli.WarnIfStale(ctx, cmd, c)
				}
				for _, b := range brokers {
					if b.SizeProblem != "" {
						cli.Warnf(cmd, "%s", b.SizeProblem)
					}
				}
				return brokers, err
			}, printBrokers)
		},
	}
	flags.Register(cmd)
	return cmd
}

func printBrokers(w io.Writer, brokers []admin.BrokerUsage) error {
	sized := slices.ContainsFunc(brokers, func(b admin.BrokerUsage) bool { return b.Bytes >= 0 })
	table := cli.NewTable(w, append(cli.WithColumns([]any{"BROKER", "ADDRESS", "RACK", "STATE"}, sized, "REPLICAS", "SIZE", "FREE"), "LEADERS", "PREFERRED")...)
	for _, b := range brokers {
		cells := []any{b.ID, b.Address, b.Rack, cli.BrokerState(b.Broker, b.Cordoned)}
		cells = cli.WithColumns(cells, sized, cli.OrUnknown(int64(b.Replicas)), grammar.FormatSize(b.Bytes), grammar.FormatSize(b.FreeBytes))
		table.Row(append(cells, b.Leaders, b.Preferred)...)
	}
	return table.Flush()
}
