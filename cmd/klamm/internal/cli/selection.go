package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/internal/base/grammar"
)

// WholeTopic reads the argument of a command that takes no partitions: orders or topics/orders.
// orders-0 is always the topic of that name.
func WholeTopic(text string) string {
	return grammar.Name(text, "topic")
}

// CheckTopicSyntax finds a malformed topic or partition before the command connects.
func CheckTopicSyntax(texts []string) error {
	topics := make(grammar.Selection)
	for _, text := range texts {
		meanings, err := grammar.Topics(text)
		if err != nil {
			return Usage(err)
		}
		if len(meanings) > 1 {
			continue // only the cluster can tell
		}
		if err := topics.Add(meanings[0].Name, meanings[0].Partitions); err != nil {
			return Usage(err)
		}
	}
	return nil
}

// WithTopics is like WithClient, for a command that takes topics or their partitions. The topics map to their
// partitions, or to nil for all.
func (f *ClusterFlags) WithTopics(cmd *cobra.Command, texts []string, do func(context.Context, *admin.Client, map[string][]int32) error) error {
	if err := CheckTopicSyntax(texts); err != nil {
		return err
	}
	return f.WithClient(cmd, func(ctx context.Context, c *admin.Client) error {
		topics, err := c.ResolveTopics(ctx, texts...)
		if err != nil {
			return err
		}
		return do(ctx, c, topics)
	})
}

// OnlyTopic returns the topic of a command that takes one.
func OnlyTopic(topics map[string][]int32) (topic string, partitions []int32) {
	for topic, partitions = range topics {
		break
	}
	return topic, partitions
}

// NamesOrAll checks that a command has either arguments or --all, so that an empty shell variable
// does not select everything.
func NamesOrAll(cmd *cobra.Command, args []string, all bool) error {
	if all == (len(args) > 0) {
		return Usagef("%s takes either topics and partitions, or --all", cmd.CommandPath())
	}
	return nil
}

// NameFilter returns a test for the names that match one of the patterns, or for all without any.
func NameFilter(kind string, patterns []string) func(string) bool {
	if len(patterns) == 0 {
		return func(string) bool { return true }
	}
	return grammar.Glob(kind, patterns...)
}

// WholeTopics applies WholeTopic to each argument.
func WholeTopics(args []string) (topics []string) {
	for _, arg := range args {
		topics = append(topics, WholeTopic(arg))
	}
	return topics
}
