package kafkascripts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/protocol"
)

var topicsSyntax = syntax{
	flags: map[string]arity{
		"bootstrap-server": oneValue, "command-config": oneValue, "topic": oneValue,
		"create": noValue, "partitions": oneValue, "replication-factor": oneValue, "config": repeatable, "if-not-exists": noValue,
		"list": noValue, "describe": noValue, "exclude-internal": noValue, "if-exists": noValue,
	},
	alternative: "klamm topic",
}

// topicAction is one of the things that kafka-topics does.
type topicAction struct {
	flag string
	// options are the flags that it takes besides those of every action.
	options []string
	run     func(context.Context, *admin.Client, commandLine, Streams) error
}

var topicActions = []topicAction{
	{"create", []string{"partitions", "replication-factor", "config", "if-not-exists"}, createTopic},
	{"list", []string{"exclude-internal"}, listTopics},
	{"describe", []string{"exclude-internal", "if-exists"}, describeTopics},
}

func topics(ctx context.Context, args []string, s Streams) error {
	line, err := topicsSyntax.parse(args)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(topicActions, func(a topicAction) bool { return line.has(a.flag) })
	if i < 0 {
		return errors.New("expected one of --create, --list and --describe")
	}
	action := topicActions[i]
	allowed := append([]string{action.flag, "bootstrap-server", "command-config", "topic"}, action.options...)
	for _, name := range slices.Sorted(maps.Keys(line.flags)) {
		if !slices.Contains(allowed, name) {
			return fmt.Errorf("--%s cannot be combined with --%s", name, action.flag)
		}
	}
	c, err := newCluster(line.value("bootstrap-server"), line.value("command-config"), s)
	if err != nil {
		return err
	}
	client, err := admin.New(c.Config)
	if err != nil {
		return err
	}
	defer client.Close()
	return action.run(ctx, client, line, s)
}

func createTopic(ctx context.Context, client *admin.Client, line commandLine, s Streams) error {
	name := line.value("topic")
	if name == "" {
		return errors.New("--create needs --topic")
	}
	partitions, partitionsErr := line.positive("partitions", 32)
	replicas, replicasErr := line.positive("replication-factor", 16)
	configs, configsErr := line.assignments("config")
	if err := errors.Join(partitionsErr, replicasErr, configsErr); err != nil {
		return err
	}
	topic := admin.NewTopic{Name: name, Partitions: int32(partitions), ReplicationFactor: int16(replicas), Configs: configs}
	topic, err := client.CreateTopic(ctx, topic)
	if errors.Is(err, protocol.ErrTopicAlreadyExists) && line.has("if-not-exists") {
		return nil
	}
	if err != nil {
		return err
	}
	for _, warning := range client.NewTopicWarnings(ctx, topic) {
		fmt.Fprintln(s.Err, "warning:", warning)
	}
	_, err = fmt.Fprintf(s.Out, "Created topic %s.\n", name)
	return err
}

// selectTopics reads --topic as Kafka does: it is a regular expression, in which commas separate alternatives.
func selectTopics(ctx context.Context, client *admin.Client, line commandLine) ([]admin.TopicSummary, error) {
	expression := strings.NewReplacer(",", "|", " ", "").Replace(cmp.Or(line.value("topic"), ".*"))
	pattern, err := regexp.Compile("^(?:" + expression + ")$")
	if err != nil {
		return nil, fmt.Errorf("--topic: %w", err)
	}
	all, err := client.Topics(ctx)
	return slices.DeleteFunc(all, func(t admin.TopicSummary) bool {
		return !pattern.MatchString(t.Name) || (t.Internal && line.has("exclude-internal"))
	}), err
}

func listTopics(ctx context.Context, client *admin.Client, line commandLine, s Streams) error {
	selected, err := selectTopics(ctx, client, line)
	if err != nil {
		return err
	}
	var names []string
	for _, t := range selected {
		names = append(names, t.Name)
	}
	_, err = fmt.Fprintln(s.Out, strings.Join(names, "\n"))
	return err
}

func describeTopics(ctx context.Context, client *admin.Client, line commandLine, s Streams) error {
	selected, err := selectTopics(ctx, client, line)
	if err != nil {
		return err
	}
	if len(selected) == 0 && line.has("topic") && !line.has("if-exists") {
		return fmt.Errorf("topic %q does not exist", line.value("topic"))
	}
	for _, summary := range selected {
		topic, err := client.Topic(ctx, summary.Name)
		if err != nil {
			return err
		}
		for _, problem := range topic.Problems {
			fmt.Fprintf(s.Err, "warning: topic %q: %s\n", topic.Name, problem)
		}
		if _, err := io.WriteString(s.Out, formatTopic(topic, summary.ReplicationFactor)); err != nil {
			return err
		}
	}
	return nil
}

func formatTopic(t *admin.Topic, replicationFactor int) string {
	var configs []string
	for _, entry := range t.Configs {
		configs = append(configs, entry.Name+"="+orNull(entry.Value))
	}
	var text strings.Builder
	fmt.Fprintf(&text, "Topic: %s\tTopicId: %s\tPartitionCount: %d\tReplicationFactor: %d\tConfigs: %s\n",
		t.Name, t.ID, len(t.Partitions), replicationFactor, strings.Join(configs, ","))
	for _, p := range t.Partitions {
		leader := "none"
		if p.Leader >= 0 {
			leader = formatIDs(p.Leader)
		}
		fmt.Fprintf(&text, "\tTopic: %s\tPartition: %d\tLeader: %s\tReplicas: %s\tIsr: %s\n",
			t.Name, p.Partition, leader, formatIDs(p.Replicas...), formatIDs(p.ISR...))
	}
	return text.String()
}

func formatIDs(ids ...int32) string {
	var texts []string
	for _, id := range ids {
		texts = append(texts, strconv.Itoa(int(id)))
	}
	return strings.Join(texts, ",")
}
