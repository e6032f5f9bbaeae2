package topiccmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/cmd/klamm/internal/cli"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/base/termsafe"
	"github.com/klamm/klamm/protocol"
)

// New returns the command klamm topic.
func New() *cobra.Command {
	return cli.Group("topic", "Manage topics, and produce and consume records", newTopicCreateCommand(), newTopicListCommand(),
		newTopicDescribeCommand(), newTopicCheckCommand(), newTopicAlterCommand(), newTopicDeleteCommand(), newDeleteRecordsCommand(), newProduceCommand(), newConsumeCommand())
}

func newTopicCreateCommand() *cobra.Command {
	var flags cli.ClusterFlags
	var topic admin.NewTopic
	var configs []string
	var ifNotExists bool
	cmd := &cobra.Command{
		Use:   "create TOPIC...",
		Short: "Create topics",
		Long: `Create topics, all with the same partitions, replication factor and configs. If the cluster
refuses a topic, the command creates the others and exits with code 1. With --if-not-exists,
the command leaves an existing topic unchanged, and does not count it as a failure.

The JSON is an object for one name, and an array for several.`,
		Example: `  klamm topic create orders refunds --if-not-exists
  klamm topic create prices -p 12 -r 3 --config cleanup.policy=compact -b broker1:9092`,
		Args: cli.AtLeastOne("topic"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if (cmd.Flags().Changed("partitions") && topic.Partitions < 1) || (cmd.Flags().Changed("replication-factor") && topic.ReplicationFactor < 1) {
				return cli.Usagef("--partitions and --replication-factor must be at least 1; omit them for the broker's defaults")
			}
			if topic.Configs, err = cli.ParseAssignments(configs); err != nil {
				return err
			}
			return flags.WithClient(cmd, func(ctx context.Context, c *admin.Client) error {
				created, failed := createTopics(ctx, c, topic, args, ifNotExists)
				if len(created) == 0 {
					return failed
				}
				// All of the new topics have the same configs.
				if i := slices.IndexFunc(created, func(t createdTopic) bool { return !t.Existed }); i >= 0 {
					cli.WarnOfAll(cmd, c.NewTopicWarnings(ctx, created[i].NewTopic))
				}
				return errors.Join(cli.ShowSeveral(cmd, &flags, created, len(args), printCreated), failed)
			})
		},
	}
	flags.Register(cmd)
	cmd.Flags().Int32VarP(&topic.Partitions, "partitions", "p", 0, "number of partitions (default num.partitions)")
	cmd.Flags().Int16VarP(&topic.ReplicationFactor, "replication-factor", "r", 0, "replicas of each partition (default default.replication.factor)")
	cli.ConfigsFlag(cmd, &configs, "topic config as KEY=VALUE (repeatable)")
	cmd.Flags().BoolVar(&ifNotExists, "if-not-exists", false, "succeed if a topic exists already")
	return cmd
}

// createdTopic is a result of topic create. One that existed has its own numbers, or -1 if unknown.
type createdTopic struct {
	admin.NewTopic
	Existed bool `json:"existed,omitempty"`
}

// createTopics goes on after a broker has refused a topic, and stops after any other error.
func createTopics(ctx context.Context, c *admin.Client, template admin.NewTopic, names []string, ifNotExists bool) (results []createdTopic, failed error) {
	for _, name := range names {
		template.Name = cli.WholeTopic(name)
		t, err := c.CreateTopic(ctx, template)
		existed := ifNotExists && errors.Is(err, protocol.ErrTopicAlreadyExists)
		if existed {
			t, err = admin.NewTopic{Name: t.Name, Partitions: -1, ReplicationFactor: -1}, nil
			if found, err := c.Topic(ctx, t.Name); err == nil && len(found.Partitions) > 0 {
				t.Partitions, t.ReplicationFactor = int32(len(found.Partitions)), int16(len(found.Partitions[0].Replicas))
			}
		}
		failed = errors.Join(failed, err)
		if err == nil {
			results = append(results, createdTopic{t, existed})
		} else if !cli.IsRefusal(err) {
			break
		}
	}
	return results, failed
}

func printCreated(w io.Writer, topics []createdTopic) error {
	for _, t := range topics {
		what := "created topic " + t.Name
		if t.Existed {
			what = "topic " + t.Name + " exists already"
		}
		if _, err := fmt.Fprintf(w, "%s: partitions %s, replication factor %s\n", what, cli.OrUnknown(int64(t.Partitions)), cli.OrUnknown(int64(t.ReplicationFactor))); err != nil {
			return err
		}
		for _, key := range slices.Sorted(maps.Keys(t.Configs)) {
			fmt.Fprintln(w, " ", termsafe.Line(key+"="+grammar.WithUnit(key, t.Configs[key])))
		}
	}
	return nil
}

func newTopicListCommand() *cobra.Command {
	var flags cli.ClusterFlags
	var internal, sizes bool
	cmd := &cobra.Command{
		Use:   "list [PATTERN...]",
		Short: "List topics",
		Long: `List the topics that match one of the patterns, or all topics if no pattern is given. In a
pattern, * stands for any text and ? for one character.

--sizes needs Describe on the cluster. SIZE counts the largest replica of each partition, and
ON DISK counts all replicas. Both count only the brokers' disks.
REMOTE is the size of a tiered topic in the bucket.`,
		Example: `  klamm topic list
  klamm topic list 'shop.*' --sizes
  klamm topic list --internal --json`,
		RunE: func(cmd *cobra.Command, args []string) error {
			matches := cli.NameFilter("topic", args)
			return flags.WithClient(cmd, func(ctx context.Context, c *admin.Client) error {
				topics, err := c.Topics(ctx)
				if err != nil {
					return err
				}
				cli.WarnIfStale(ctx, cmd, c)
				topics = slices.DeleteFunc(topics, func(t admin.TopicSummary) bool { return (t.Internal && !internal) || !matches(t.Name) })
				cli.WarnOfUnmatched(cmd, "topic", args, topics, func(t admin.TopicSummary) string { return t.Name })
				if !sizes {
					return cli.Show(cmd, &flags, topics, printTopics)
				}
				usage, err := c.DiskUsage(ctx)
				if err != nil {
					return fmt.Errorf("--sizes: %w", err)
				}
				return errors.Join(cli.Show(cmd, &flags, usage.TopicSizes(topics), printTopicSizes), cli.Incomplete(usage.Problems))
			})
		},
	}
	flags.Register(cmd)
	cmd.Flags().BoolVar(&internal, "internal", false, "include internal topics")
	cmd.Flags().BoolVar(&sizes, "sizes", false, "also ask all brokers for the sizes")
	return cmd
}

var topicColumns = []any{"TOPIC", "PARTITIONS", "REPLICATION FACTOR", "UNDER-REPLICATED", "OFFLINE"}

func topicCells(t admin.TopicSummary) []any {
	return []any{t.Name, t.Partitions, t.ReplicationFactor, t.UnderReplicated, t.Offline}
}

func printTopics(w io.Writer, topics []admin.TopicSummary) error {
	table := cli.NewTable(w, topicColumns...)
	for _, t := range topics {
		table.Row(topicCells(t)...)
	}
	return table.Flush()
}

func printTopicSizes(w io.Writer, topics []admin.TopicSize) error {
	tiered := slices.ContainsFunc(topics, func(t admin.TopicSize) bool { return t.RemoteBytes != nil })
	table := cli.NewTable(w, cli.WithColumns(slices.Concat(topicColumns, []any{"SIZE", "ON DISK"}), tiered, "REMOTE")...)
	for _, t := range topics {
		cells := append(topicCells(t.TopicSummary), grammar.FormatSize(t.LogBytes), grammar.FormatSize(t.Bytes))
		table.Row(cli.WithColumns(cells, tiered, cli.FormatRemoteSize(t.RemoteBytes))...)
	}
	return table.Flush()
}

func newTopicDescribeCommand() *cobra.Command {
	var flags cli.ClusterFlags
	cmd := &cobra.Command{
		Use:   "describe {TOPIC[/PARTITIONS] | PATTERN}...",
		Short: "Show the partitions, offsets, sizes and configs of topics",
		Long: `Show each topic's configs, and the replicas, offsets and size of each partition. A partition's
size is that of its largest replica. The sizes are left out if the principal lacks Describe on
the cluster. If a topic is missing, or a pattern has no match, the command prints the others and
exits with code 1.

` + aboutTopicPatterns,
		Example: `  klamm topic describe orders 'shop.*'
  klamm topic describe orders/3 --json`,
		Args: cli.AtLeastOne("topic"), ValidArgsFunction: flags.CompleteTopics,
		RunE: func(cmd *cobra.Command, args []string) error {
			return flags.WithClient(cmd, func(ctx context.Context, c *admin.Client) error {
				topics, missing := c.DescribeTopics(ctx, args...)
				if len(topics) == 0 {
					return missing
				}
				cli.WarnIfStale(ctx, cmd, c)
				cli.WarnOfAll(cmd, sizeProblems(topics))
				return errors.Join(cli.ShowChosen(cmd, &flags, topics, cli.IsOneName(args), cli.PrintEach(printTopic)), missing, cli.Incomplete(topicProblems(topics)))
			})
		},
	}
	flags.Register(cmd)
	return cmd
}

// sizeProblems lists each broker once that has not sent the sizes of its replicas.
func sizeProblems(topics []*admin.TopicUsage) (problems []string) {
	for _, t := range topics {
		problems = append(problems, t.SizeProblems...)
	}
	slices.Sort(problems)
	return slices.Compact(problems)
}

// topicProblems names the topic of each problem if there are several topics.
func topicProblems(topics []*admin.TopicUsage) (problems []string) {
	for _, t := range topics {
		for _, problem := range t.Problems {
			if len(topics) > 1 {
				problem = fmt.Sprintf("topic %q: %s", t.Name, problem)
			}
			problems = append(problems, problem)
		}
	}
	return problems
}

func printTopic(w io.Writer, t *admin.TopicUsage) error {
	table, sized, tiered := cli.NewTable(w), t.Bytes >= 0, t.RemoteBytes != nil
	table.Row("topic", t.Name)
	table.Row("ID", t.ID)
	if t.Mirror != "" {
		table.Row("mirror", t.Mirror+"; the topic is read-only until it is promoted")
	}
	if t.Protected {
		table.Row("protected", "by klamm.policy.protected.topics")
	}
	for _, entry := range t.Configs {
		table.Row("config", entry.Name+"="+cli.ConfigValue(entry))
	}
	if sized {
		table.Row("on disk", grammar.FormatSize(t.Bytes))
	}
	if tiered {
		table.Row("remote", cli.FormatRemoteSize(t.RemoteBytes))
	}
	columns := cli.WithColumns([]any{"PARTITION", "LEADER", "EPOCH", "REPLICAS", "ISR", "OFFLINE", "START OFFSET", "HIGH WATERMARK"}, sized, "SIZE")
	table.Section(cli.WithColumns(columns, tiered, "REMOTE")...)
	for _, usage := range t.Partitions {
		p := usage.Partition
		cells := []any{p.Partition, cli.OrDash(int64(p.Leader)), p.LeaderEpoch, cli.FormatIDs(p.Replicas), cli.FormatIDs(p.ISR), cli.FormatIDs(p.OfflineReplicas), cli.OrUnknown(p.StartOffset), cli.OrUnknown(p.HighWatermark)}
		cells = cli.WithColumns(cells, sized, grammar.FormatSize(usage.Bytes))
		table.Row(cli.WithColumns(cells, tiered, cli.FormatRemoteSize(usage.RemoteBytes))...)
	}
	return table.Flush()
}
