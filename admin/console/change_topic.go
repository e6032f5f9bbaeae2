package console

import (
	"cmp"
	"context"
	"math"

	g "maragu.dev/gomponents"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/internal/base/grammar"
)

func newTopicForm(_ context.Context, q query) (heading, fields g.Node, _ error) {
	return group(link("/topics", "Topics"), " / New topic"), group(
		q.input("Name", "name", "Letters, digits, dots, underscores and hyphens", g.Attr("required"), g.Attr("autofocus")),
		q.input("Partitions", "partitions", "Leave it empty for the cluster's default.", attrs("inputmode", "numeric")),
		q.input("Replication factor", "replicas", "Leave it empty for the cluster's default.", attrs("inputmode", "numeric")),
		q.textarea("Configs", "configs", "3", "One on each line, such as cleanup.policy=compact")), nil
}

func parseNewTopic(q query) (admin.NewTopic, []assignment, error) {
	partitions, partitionsErr := q.count("The number of partitions", "partitions", math.MaxInt32)
	replicas, replicasErr := q.count("The replication factor", "replicas", math.MaxInt16)
	configs, configsErr := q.assignments("configs")
	t := admin.NewTopic{Name: q.trimmed("name"), Partitions: int32(partitions), ReplicationFactor: int16(replicas), Configs: map[string]string{}}
	for i, config := range configs {
		if _, twice := t.Configs[config.name]; twice {
			return t, nil, badRequestf("The config %s is given twice.", clip(config.name))
		}
		t.Configs[config.name] = grammar.WithoutUnit(config.name, config.value)
		configs[i].value = grammar.WithUnit(config.name, t.Configs[config.name])
	}
	if isInternal(t.Name) {
		return t, nil, badRequestf("Names that begin with two underscores are for internal topics, which the brokers create.")
	}
	return t, configs, cmp.Or(partitionsErr, replicasErr, configsErr)
}

func (v *viewer) proposeTopic(ctx context.Context, q query) (*proposal, error) {
	t, configs, err := parseNewTopic(q)
	if err != nil {
		return nil, err
	}
	if t, err = v.cluster.ValidateNewTopic(ctx, t); err != nil {
		return nil, err
	}
	warnings := v.cluster.NewTopicWarnings(ctx, t)
	orDefault := func(n int32) string { return choose(n > 0, number(n), "The cluster's default") }
	return &proposal{
		question: "Create the topic " + t.Name + "?", verb: "Create the topic", cancel: "/topics",
		details: func(query) g.Node {
			return group(notice(warn, warnings), facts(fact("Name", named(t.Name)), fact("Partitions", orDefault(t.Partitions)),
				fact("Replication factor", orDefault(int32(t.ReplicationFactor))), fact("Configs", assignmentChips(configs))))
		},
		apply: func(ctx context.Context) (string, g.Node, error) {
			_, err := v.cluster.CreateTopic(ctx, t)
			return "Created the topic " + t.Name, group(button(to("/topic", "name", t.Name), "Open the topic"), button(to("/send", "name", t.Name), "Send a record")), err
		},
	}, nil
}
