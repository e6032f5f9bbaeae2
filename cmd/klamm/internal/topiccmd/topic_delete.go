package topiccmd

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/protocol"
)

const aboutTopicPatterns = `In a pattern, * stands for any text and ? for one character; quote it, so that the shell
leaves it alone. A pattern never matches an internal topic, nor another whose name begins with
two underscores. The JSON is an object for one name, and an array for several or for a pattern.`

func newTopicDeleteCommand() *cobra.Command {
	var flags cli.DeleteFlags
	cmd := &cobra.Command{
		Use:   "delete {TOPIC | PATTERN}...",
		Short: "Delete topics and their records",
		Long: `Delete topics and their records. The command lists the topics and asks once, unless --yes is
given. It deletes exactly those that it has listed, and no topic that was created meanwhile.

If a topic is missing or refused, or a pattern has no match, the command deletes the others and
exits with code 1.

` + aboutTopicPatterns,
		Example: `  klamm topic delete orders --yes
  klamm topic delete 'test-*' scratch --dry-run`,
		Args: cli.AtLeastOne("topic"), ValidArgsFunction: flags.CompleteTopics,
		RunE: func(cmd *cobra.Command, args []string) error {
			return flags.WithClient(cmd, func(ctx context.Context, c *admin.Client) error {
				if cli.IsOneName(args) && flags.Yes && !flags.DryRun {
					// Nothing is shown, so the controller decides alone: a broker may not know a new topic yet.
					topic := cli.WholeTopic(args[0])
					cli.WarnOfAll(cmd, c.MirrorDeletionWarnings(ctx, topic))
					if err := c.DeleteTopic(ctx, topic); err != nil {
						return errors.Join(flags.Excuse(cmd, protocol.ErrUnknownTopicOrPartition, err)...)
					}
					return flags.Report(cmd, "deleted", "topic", topic)
				}
				plan, err := c.PlanTopicDeletion(ctx, args...)
				if err != nil {
					return err
				}
				var names []string
				for _, t := range plan.Topics {
					names = append(names, t.Name)
				}
				cli.WarnOfAll(cmd, c.MirrorDeletionWarnings(ctx, names...))
				return cli.Deletion[admin.TopicToDelete]{
					Kind: "topic", OneName: cli.IsOneName(args), Targets: plan.Topics,
					Skipped: flags.Excuse(cmd, protocol.ErrUnknownTopicOrPartition, plan.Skipped...),
					Print:   printTopicsToDelete, Question: topicDeletionQuestion(plan.Topics),
					Run: func() ([]string, error) { return c.DeleteTopics(ctx, plan) },
				}.CarryOut(cmd, &flags.ClusterFlags)
			})
		},
	}
	flags.RegisterDelete(cmd, "topic")
	return cmd
}

func topicDeletionQuestion(topics []admin.TopicToDelete) string {
	if len(topics) == 1 {
		return fmt.Sprintf("Delete topic %s, with %d partition(s), and all of its records?", topics[0].Name, topics[0].Partitions)
	}
	return fmt.Sprintf("Delete these %d topics and all of their records?", len(topics))
}

func printTopicsToDelete(w io.Writer, topics []admin.TopicToDelete) error {
	table := cli.NewTable(w, "TOPIC", "PARTITIONS", "RECORDS", "ID")
	for _, t := range topics {
		table.Row(t.Name, t.Partitions, cli.OrUnknown(t.Offsets), t.ID)
	}
	return table.Flush()
}
