package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/internal/base/grammar"
)

// atLeastOne is oneArg for a command that takes several.
func atLeastOne(what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return usagef("%s takes one %s or more; see %[1]s --help", cmd.CommandPath(), what)
		}
		return nil
	}
}

// wholeTopic reads the argument of a command that takes no partitions: orders or topics/orders.
// orders-0 is always the topic of that name.
func wholeTopic(text string) string {
	return grammar.Name(text, "topic")
}

// checkTopicSyntax finds a malformed topic or partition before the command connects.
func checkTopicSyntax(texts []string) error {
	topics := make(grammar.Selection)
	for _, text := range texts {
		meanings, err := grammar.Topics(text)
		if err != nil {
			return usageError{err}
		}
		if len(meanings) > 1 {
			continue // only the cluster can tell
		}
		if err := topics.Add(meanings[0].Name, meanings[0].Partitions); err != nil {
			return usageError{err}
		}
	}
	return nil
}

// withTopics is with for a command that takes topics or their partitions. The topics map to their
// partitions, or to nil for all.
func (f *clusterFlags) withTopics(cmd *cobra.Command, texts []string, do func(context.Context, *admin.Client, map[string][]int32) error) error {
	if err := checkTopicSyntax(texts); err != nil {
		return err
	}
	return f.with(cmd, func(ctx context.Context, c *admin.Client) error {
		topics, err := c.ResolveTopics(ctx, texts...)
		if err != nil {
			return err
		}
		return do(ctx, c, topics)
	})
}

// onlyTopic returns the topic of a command that takes one.
func onlyTopic(topics map[string][]int32) (topic string, partitions []int32) {
	for topic, partitions = range topics {
		break
	}
	return topic, partitions
}

// namesOrAll checks that a command has either arguments or --all, so that an empty shell variable
// does not select everything.
func namesOrAll(cmd *cobra.Command, args []string, all bool) error {
	if all == (len(args) > 0) {
		return usagef("%s takes either topics and partitions, or --all", cmd.CommandPath())
	}
	return nil
}

// nameFilter returns a test for the names that match one of the patterns, or for all without any.
func nameFilter(kind string, patterns []string) func(string) bool {
	if len(patterns) == 0 {
		return func(string) bool { return true }
	}
	return grammar.Glob(kind, patterns...)
}

// withColumns appends optional cells to a row of a table.
func withColumns(cells []any, wanted bool, optional ...any) []any {
	if wanted {
		return append(cells, optional...)
	}
	return cells
}
