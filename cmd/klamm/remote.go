package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/wire/problem"
)

func newRemoteCommand() *cobra.Command {
	return group("remote", "Inspect and verify tiered storage", newRemoteStatusCommand(), newRemoteVerifyCommand(), newRemoteReleaseCommand())
}

func newRemoteStatusCommand() *cobra.Command {
	var flags clusterFlags
	cmd := &cobra.Command{
		Use:   "status [TOPIC...]",
		Short: "Show the offsets, sizes and upload lag of tiered topics",
		Long: `Show which offsets of each tiered partition are in the bucket and on its leader, and the
problems of tiered storage. UPLOAD LAG counts the closed segments that are not uploaded yet.

The command asks the brokers, and needs Describe on the cluster and on the topics. It exits
with 1 if a broker does not respond, or reports a problem that is more than a warning.`,
		Example: `  klamm remote status
  klamm remote status orders --json`,
		ValidArgsFunction: flags.completeTopics,
		RunE: func(cmd *cobra.Command, args []string) error {
			return flags.with(cmd, func(ctx context.Context, c *admin.Client) error {
				status, err := c.RemoteStatus(ctx, wholeTopics(args)...)
				if err != nil {
					return err
				}
				err = errors.Join(show(cmd, &flags, status, printRemoteStatus), incomplete(status.Missing))
				if err == nil && len(messagesOf(status.Problems, problem.Error)) > 0 {
					return exitCode(1)
				}
				return err
			})
		},
	}
	flags.register(cmd)
	return cmd
}

func wholeTopics(args []string) (topics []string) {
	for _, arg := range args {
		topics = append(topics, wholeTopic(arg))
	}
	return topics
}

func messagesOf(problems []admin.Problem, severity problem.Severity) (messages []string) {
	for _, p := range problems {
		if p.Severity == severity {
			messages = append(messages, p.Message)
		}
	}
	return messages
}

func printRemoteStatus(w io.Writer, s *admin.RemoteStatus) error {
	table, brokers := newTable(w), make(map[string][]int32)
	for _, id := range slices.Sorted(maps.Keys(s.URLs)) {
		brokers[s.URLs[id]] = append(brokers[s.URLs[id]], id)
	}
	for _, url := range slices.Sorted(maps.Keys(brokers)) {
		table.row("URL", url+" on brokers "+list(brokers[url]))
	}
	table.row("store ID", s.StoreID)
	if s.HiddenTopics > 0 {
		table.row("not shown", fmt.Sprint(s.HiddenTopics, " topic(s) that this principal may not describe"))
	}
	failing := slices.ContainsFunc(s.Partitions, func(p admin.RemotePartition) bool { return p.Error != "" })
	table.section(withColumns([]any{"TOPIC", "PARTITION", "LEADER", "REMOTE OFFSETS", "LOCAL OFFSETS", "REMOTE", "LOCAL", "UPLOAD LAG"}, failing, "ERROR")...)
	for _, p := range s.Partitions {
		table.row(withColumns([]any{
			p.Topic, p.Partition, known(int64(p.Leader)), offsetRange(p.LogStartOffset, p.RemoteEndOffset), offsetRange(p.LocalStartOffset, p.LogEndOffset),
			grammar.FormatSize(p.RemoteBytes), grammar.FormatSize(p.LocalBytes), grammar.FormatSize(p.LagBytes),
		}, failing, p.Error)...)
	}
	table.notes("problem", messagesOf(s.Problems, problem.Error))
	table.notes("warning", messagesOf(s.Problems, problem.Warning))
	return table.Flush()
}

// offsetRange formats the offsets up to an exclusive end, which is negative if it is unknown.
func offsetRange(from, to int64) string {
	switch {
	case to < 0:
		return "?"
	case to <= from:
		return "-"
	}
	return fmt.Sprintf("%d-%d", from, to-1)
}

// remoteSize formats a size that is nil without tiering.
func remoteSize(bytes *int64) string {
	if bytes == nil {
		return "-"
	}
	return grammar.FormatSize(*bytes)
}
