package main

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
)

// recoverPartitions recovers the offline partitions of the topics, or of all for none, with one question.
func recoverPartitions(ctx context.Context, cmd *cobra.Command, flags *clusterFlags, c *admin.Client, topics map[string][]int32) error {
	plans, err := c.PlanRecoveries(ctx, topics)
	if err != nil {
		return err
	}
	warnIfStale(ctx, cmd, c)
	stranded := slices.DeleteFunc(slices.Clone(plans), func(plan admin.Recovery) bool { return plan.Leader >= 0 })
	possible := len(plans) - len(stranded)
	if flags.dryRun || len(plans) == 0 {
		return errors.Join(show(cmd, flags, plans, printRecoveries), strandedError(stranded))
	}
	if possible > 0 {
		question := fmt.Sprintf("Elect the leaders of %d partition(s)?", possible)
		if proceed, err := preview(cmd, flags, plans, printRecoveries, question); !proceed {
			return err
		}
	} else if !flags.asJSON {
		return errors.Join(printRecoveries(cmd.OutOrStdout(), plans), strandedError(stranded))
	}
	results, err := c.RecoverAll(ctx, plans)
	if err != nil {
		return err
	}
	return errors.Join(show(cmd, flags, results, printRecoveryResults), failedRecoveries(results), strandedError(stranded))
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
	t := newTable(w, "TOPIC", "PARTITION", "NEW LEADER", "LOG END", "STATE", "WOULD LOSE")
	for _, plan := range plans {
		i := slices.IndexFunc(plan.Replicas, func(r admin.ReplicaLog) bool { return r.Broker == plan.Leader })
		if i < 0 {
			t.row(plan.Topic, plan.Partition, "", "", "no replica is available", "")
			continue
		}
		t.row(plan.Topic, plan.Partition, plan.Leader, known(plan.Replicas[i].LogEndOffset), plan.Replicas[i].State, wouldLose(plan))
	}
	t.notes("warning", unreadReplicas(plans))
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
// A broker that runs but does not respond is better awaited than given up.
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
