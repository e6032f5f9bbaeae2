package clustercmd

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/protocol"
)

// NewPartition returns the command klamm partition.
func NewPartition() *cobra.Command {
	return cli.Group("partition", "Move and verify replicas, elect leaders, and review lost records",
		newPartitionMoveCommand(), newReassignCommand(), newReplicasVerifyCommand(), newPartitionElectCommand(),
		newPartitionRecoverCommand(), newPartitionLossesCommand(), newPartitionAcknowledgeCommand(), newPartitionDiscardCommand())
}

func newPartitionRecoverCommand() *cobra.Command {
	var flags cli.ClusterFlags
	var named string
	var all bool
	cmd := &cobra.Command{
		Use:   "recover {TOPIC[/PARTITIONS]... | --all}",
		Short: "Elect leaders for offline partitions",
		Long: `Elect leaders for offline partitions that wait for a replica which will not return. This can
lose records. If you can start the missing broker, do that instead: the controller then elects
the most complete replica by itself.

The command shows which records would be lost, and asks once, unless --yes is given. It elects
the available replica with the highest last leader epoch and log end offset. A replica that
later truncates records keeps a copy of them; see klamm partition losses.

For one partition, the command shows each replica, and --leader can name another. It fails if
the partition has a leader. The JSON is an object.

For topics, several partitions or --all, it shows a line for each offline partition, and skips
those that have a leader. If a partition has no available replica, the command recovers the
others and exits with code 1. It elects nothing while a running broker does not respond. The JSON
is an array.

A Kafka cluster reports only the log end offsets, keeps no copy of lost records, and always
elects the first replica that is running. If that is not the chosen one, the command says
which broker to stop first.`,
		Example: `  klamm partition recover --all --dry-run
  klamm partition recover orders/3 --leader 2 --yes
  klamm partition recover orders/0,3 refunds`,
		ValidArgsFunction: flags.CompleteTopics,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cli.NamesOrAll(cmd, args, all); err != nil {
				return err
			}
			tp, isOne := onePartition(args)
			leader := int32(-1)
			if cmd.Flags().Changed("leader") {
				if !isOne {
					return cli.Usagef("--leader needs exactly one partition, such as orders/0")
				}
				var err error
				if leader, err = grammar.NodeID(named); err != nil {
					return cli.Usagef("--leader must be a broker ID: %w", err)
				}
			}
			if isOne {
				return flags.WithClient(cmd, func(ctx context.Context, c *admin.Client) error {
					return recoverPartition(ctx, cmd, &flags, c, tp, leader)
				})
			}
			return flags.WithTopics(cmd, args, func(ctx context.Context, c *admin.Client, topics map[string][]int32) error {
				return recoverPartitions(ctx, cmd, &flags, c, topics)
			})
		},
	}
	flags.Register(cmd)
	flags.RegisterDryRun(cmd)
	cmd.Flags().BoolVar(&all, "all", false, "recover every offline partition")
	cmd.Flags().StringVar(&named, "leader", "", "with one partition: the broker to elect (default: the most complete replica)")
	return cmd
}

// onePartition returns the partition if the arguments name exactly one.
func onePartition(args []string) (_ protocol.TopicPartition, ok bool) {
	if len(args) != 1 {
		return protocol.TopicPartition{}, false
	}
	topic, index, err := grammar.Partition(args[0])
	return protocol.TopicPartition{Topic: topic, Partition: index}, err == nil
}

func recoverPartition(ctx context.Context, cmd *cobra.Command, flags *cli.ClusterFlags, c *admin.Client, tp protocol.TopicPartition, leader int32) error {
	plan, err := c.PlanRecovery(ctx, tp, leader)
	if err != nil {
		return err
	}
	if plan.Leader < 0 {
		if err := cli.Show(cmd, flags, plan, printRecovery); err != nil {
			return err
		}
		return fmt.Errorf("no replica of %s is available; start one of their brokers, with a new disk if its own is lost", tp)
	}
	if proceed, err := cli.Preview(cmd, flags, plan, printRecovery, fmt.Sprintf("Elect broker %d as the leader of %s?", plan.Leader, tp)); !proceed {
		return err
	}
	if !flags.Yes {
		current, err := c.PlanRecovery(ctx, tp, leader)
		if err != nil {
			return fmt.Errorf("nothing was changed: %w", err)
		}
		if err := checkUnchanged([]admin.Recovery{plan}, []admin.Recovery{current}); err != nil {
			return err
		}
	}
	if err := c.Recover(ctx, plan); err != nil {
		return err
	}
	return cli.Show(cmd, flags, plan, func(w io.Writer, plan admin.Recovery) error {
		_, err := fmt.Fprintf(w, "elected broker %d as the leader of %s\n", plan.Leader, tp)
		return err
	})
}

func printRecovery(w io.Writer, plan admin.Recovery) error {
	t := cli.NewTable(w, "BROKER", "LOG START", "LOG END", "LAST EPOCH", "WOULD LOSE", "STATE")
	var unknown []int32
	for _, r := range plan.Replicas {
		lost := "nothing"
		switch {
		case !r.Available:
			lost, unknown = "?", append(unknown, r.Broker)
		case r.Broker == plan.Leader:
			lost = "nothing (leader)"
		case r.LostFrom < r.LogEndOffset:
			lost = fmt.Sprintf("offsets %d to %d", r.LostFrom, r.LogEndOffset-1)
		}
		t.Row(r.Broker, cli.OrUnknown(r.LogStartOffset), cli.OrUnknown(r.LogEndOffset), cli.OrDash(int64(r.LastEpoch)), lost, r.State)
	}
	if len(unknown) > 0 && plan.Leader >= 0 {
		t.Notes("warning", []string{onlyOn(unknown) + " will be lost"})
	}
	return t.Flush()
}

// onlyOn describes the records of replicas that could not be compared.
func onlyOn(brokers []int32) string {
	return "records that exist only on broker " + strings.ReplaceAll(cli.FormatIDs(brokers), ",", " or ")
}
