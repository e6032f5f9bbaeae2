package main

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/protocol"
)

func newPartitionCommand() *cobra.Command {
	return group("partition", "Move partitions, elect their leaders, and review lost records", newPartitionMoveCommand(), newPartitionElectCommand(),
		newPartitionRecoverCommand(), newPartitionLossesCommand(), newPartitionAcknowledgeCommand())
}

func newPartitionRecoverCommand() *cobra.Command {
	var flags clusterFlags
	var named string
	cmd := &cobra.Command{
		Use:   "recover TOPIC/PARTITION",
		Short: "Elect a leader for an offline partition",
		Long: `Elect a leader for a partition that waits for a replica which will not return.

The command shows where each log ends and which records would be lost, and asks
first. It elects the available replica with the highest last leader epoch and log end
offset, unless --leader names another. A replica that later truncates records keeps a
copy of them; see klamm partition losses.

If you can start the missing broker, do that instead. The controller then elects the
most complete replica by itself.

A Kafka cluster reports only the log end offsets, keeps no copy of lost records, and always
elects the first replica that is running. If that is not the chosen one, the command says
which broker to stop first.`,
		Example: `  klamm partition recover orders/3 --dry-run
  klamm partition recover orders/3 --leader 2 --yes`,
		Args: oneArg("partition"),
		RunE: func(cmd *cobra.Command, args []string) error {
			topic, index, err := grammar.Partition(args[0])
			if err != nil {
				return usageError{err}
			}
			tp, leader := protocol.TopicPartition{Topic: topic, Partition: index}, int32(-1)
			if cmd.Flags().Changed("leader") {
				if leader, err = grammar.NodeID(named); err != nil {
					return usagef("--leader must be a broker ID: %w", err)
				}
			}
			return flags.with(cmd, func(ctx context.Context, c *admin.Client) error {
				return recoverPartition(ctx, cmd, &flags, c, tp, leader)
			})
		},
	}
	flags.register(cmd)
	flags.registerDryRun(cmd)
	cmd.Flags().StringVar(&named, "leader", "", "broker to elect (default: the most complete replica)")
	return cmd
}

func recoverPartition(ctx context.Context, cmd *cobra.Command, flags *clusterFlags, c *admin.Client, tp protocol.TopicPartition, leader int32) error {
	plan, err := c.PlanRecovery(ctx, tp, leader)
	if err != nil {
		return err
	}
	if plan.Leader < 0 {
		if err := show(cmd, flags, plan, printRecovery); err != nil {
			return err
		}
		return fmt.Errorf("no replica of %s is available; start one of their brokers, with a new disk if its own is lost", tp)
	}
	if proceed, err := preview(cmd, flags, plan, printRecovery, fmt.Sprintf("Elect broker %d as the leader of %s?", plan.Leader, tp)); !proceed {
		return err
	}
	if err := c.Recover(ctx, plan); err != nil {
		return err
	}
	return show(cmd, flags, plan, func(w io.Writer, plan admin.Recovery) error {
		_, err := fmt.Fprintf(w, "elected broker %d as the leader of %s\n", plan.Leader, tp)
		return err
	})
}

func printRecovery(w io.Writer, plan admin.Recovery) error {
	t := newTable(w, "BROKER", "LOG START", "LOG END", "LAST EPOCH", "WOULD LOSE", "STATE")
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
		t.row(r.Broker, known(r.LogStartOffset), known(r.LogEndOffset), orDash(int64(r.LastEpoch)), lost, r.State)
	}
	if len(unknown) > 0 && plan.Leader >= 0 {
		t.notes("warning", []string{fmt.Sprintf("records that exist only on broker %s will be lost", strings.ReplaceAll(list(unknown), ",", " or "))})
	}
	return t.Flush()
}
