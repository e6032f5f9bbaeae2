package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/protocol"
)

// recoverPartitions recovers the offline partitions of the topics, or of the whole cluster if there
// are no topics. It asks one question for all of them.
func recoverPartitions(ctx context.Context, cmd *cobra.Command, flags *cli.ClusterFlags, c *admin.Client, topics map[string][]int32) error {
	plans, err := c.PlanRecoveries(ctx, topics)
	if err != nil {
		return err
	}
	cli.WarnIfStale(ctx, cmd, c)
	var hidden error
	if len(topics) == 0 {
		hidden = checkNoneHidden(ctx, c)
	}
	if len(plans) == 0 && hidden != nil && !flags.JSON {
		return hidden // instead of "no partition is offline"
	}
	stranded := slices.DeleteFunc(slices.Clone(plans), func(plan admin.Recovery) bool { return plan.Leader >= 0 })
	possible := len(plans) - len(stranded)
	leftOffline := errors.Join(strandedError(stranded), hidden)
	// Without --dry-run, the JSON always has results, also if no election is possible.
	if flags.DryRun || (possible == 0 && !flags.JSON) {
		return errors.Join(cli.Show(cmd, flags, plans, printRecoveries), leftOffline)
	}
	if possible > 0 {
		question := fmt.Sprintf("Elect the leaders of %d partition(s)?", possible)
		if proceed, err := cli.Preview(cmd, flags, plans, printRecoveries, question); !proceed {
			return err
		}
	}
	if possible > 0 && !flags.Yes {
		current, err := c.PlanRecoveries(ctx, topics)
		if err != nil {
			return err
		}
		if err := checkUnchanged(plans, current); err != nil {
			return err
		}
	}
	results, err := c.RecoverAll(ctx, plans)
	if err != nil {
		return err
	}
	return errors.Join(cli.Show(cmd, flags, results, printRecoveryResults), failedRecoveries(results), leftOffline)
}

// checkNoneHidden fails if partitions may be offline in topics that the principal may not describe.
func checkNoneHidden(ctx context.Context, c *admin.Client) error {
	count, err := c.HiddenImpaired(ctx)
	if err != nil {
		return fmt.Errorf("look for topics that this principal may not describe: %w", err)
	}
	if count > 0 {
		return fmt.Errorf("%d partition(s) are offline or under-replicated in topics that this principal may not describe; repeat the command with Describe on all topics", count)
	}
	return nil
}

// checkUnchanged fails if the replicas of a partition have changed since its plan was approved. A broker
// with more records may have returned while the question was open. Partitions that have got a leader
// or have lost theirs meanwhile do not matter, because no election changes them.
func checkUnchanged(approved, current []admin.Recovery) error {
	partitionOf := func(plan admin.Recovery) protocol.TopicPartition {
		return protocol.TopicPartition{Topic: plan.Topic, Partition: plan.Partition}
	}
	sameLog := func(a, b admin.ReplicaLog) bool {
		return a.Broker == b.Broker && a.Available == b.Available && a.LogEndOffset == b.LogEndOffset && a.LostFrom == b.LostFrom
	}
	before := make(map[protocol.TopicPartition]admin.Recovery)
	for _, plan := range approved {
		before[partitionOf(plan)] = plan
	}
	for _, plan := range current {
		old, planned := before[partitionOf(plan)]
		if planned && old.Leader >= 0 && (old.Leader != plan.Leader || !slices.EqualFunc(old.Replicas, plan.Replicas, sameLog)) {
			return fmt.Errorf("the replicas of %s have changed while the question was open, so no leader was elected; repeat the command", partitionOf(plan))
		}
	}
	return nil
}

// strandedError is nil without plans.
func strandedError(plans []admin.Recovery) error {
	if len(plans) == 0 {
		return nil
	}
	return fmt.Errorf("%d partition(s) have no available replica, such as %s-%d; start one of their brokers, with a new disk if its own is lost, and repeat the command",
		len(plans), plans[0].Topic, plans[0].Partition)
}

// failedRecoveries returns an error if an election has failed.
func failedRecoveries(results []admin.RecoveryResult) error {
	failed := slices.DeleteFunc(slices.Clone(results), func(r admin.RecoveryResult) bool { return r.Error == "" || r.Leader < 0 })
	if len(failed) == 0 {
		return nil
	}
	return fmt.Errorf("%d election(s) failed, such as that of %s-%d: %s", len(failed), failed[0].Topic, failed[0].Partition, failed[0].Error)
}

func printRecoveries(w io.Writer, plans []admin.Recovery) error {
	if len(plans) == 0 {
		_, err := fmt.Fprintln(w, "no partition is offline")
		return err
	}
	t := cli.NewTable(w, "TOPIC", "PARTITION", "NEW LEADER", "LOG END", "STATE", "WOULD LOSE")
	for _, plan := range plans {
		i := slices.IndexFunc(plan.Replicas, func(r admin.ReplicaLog) bool { return r.Broker == plan.Leader })
		if i < 0 {
			t.Row(plan.Topic, plan.Partition, "", "", "no replica is available", "")
			continue
		}
		t.Row(plan.Topic, plan.Partition, plan.Leader, cli.OrUnknown(plan.Replicas[i].LogEndOffset), plan.Replicas[i].State, wouldLose(plan))
	}
	t.Notes("warning", unreadReplicas(plans))
	return t.Flush()
}

func wouldLose(plan admin.Recovery) string {
	var losses []string
	var unknown []int32
	for _, r := range plan.Replicas {
		if !r.Available {
			unknown = append(unknown, r.Broker)
		} else if r.LostFrom < r.LogEndOffset {
			losses = append(losses, fmt.Sprintf("offsets %d to %d of broker %d", r.LostFrom, r.LogEndOffset-1, r.Broker))
		}
	}
	if len(unknown) > 0 {
		losses = append(losses, onlyOn(unknown))
	}
	return cmp.Or(strings.Join(losses, "; "), "nothing")
}

// unreadReplicas says for each broker why its replicas are not available, with the first reason.
func unreadReplicas(plans []admin.Recovery) (texts []string) {
	counts, reasons := make(map[int32]int), make(map[int32]string)
	for _, plan := range plans {
		for _, r := range plan.Replicas {
			if !r.Available {
				counts[r.Broker]++
				reasons[r.Broker] = cmp.Or(reasons[r.Broker], r.State)
			}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(counts)) {
		texts = append(texts, fmt.Sprintf("%d replica(s) on broker %d are not available (%s)", counts[id], id, reasons[id]))
	}
	return texts
}

func printRecoveryResults(w io.Writer, results []admin.RecoveryResult) error {
	elected, meanwhile := 0, 0
	for _, r := range results {
		if r.Elected {
			elected++
		} else if r.Error == "" {
			meanwhile++
		}
	}
	if meanwhile > 0 {
		fmt.Fprintf(w, "%d partition(s) have got a leader meanwhile, and were left as they are\n", meanwhile)
	}
	_, err := fmt.Fprintf(w, "elected the leaders of %d partition(s)\n", elected)
	return err
}
