package admin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin/internal/ask"
	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/cluster/policy"
)

// This file compares the defaults of new topics with the rules that a command sets.

// countKeys maps a rule to the key in the nodes' files that must follow it.
var countKeys = map[string]string{config.PolicyMinReplicasKey: "default.replication.factor", config.PolicyMaxPartitionsKey: "num.partitions"}

// configsOfRunningBrokers leaves out the brokers that do not describe themselves to the principal.
func (c *Client) configsOfRunningBrokers(ctx context.Context) map[int32][]ConfigEntry {
	brokers, _ := call(ctx, c, c.brokers)
	brokers = unfenced(brokers)
	described, errs := ask.Each(brokers, func(b Broker) (map[ConfigResource][]ConfigEntry, error) {
		return describeConfigs(ctx, c.broker(b.ID), []ConfigResource{BrokerResource(b.ID)})
	})
	all := make(map[int32][]ConfigEntry)
	for i, b := range brokers {
		if errs[i] == nil {
			all[b.ID] = described[i][BrokerResource(b.ID)]
		}
	}
	return all
}

// defaultWarnings names the defaults that break a rule that the changes set. CreateTopics takes its
// counts from the active controller's file, and so does an auto-creation unless its broker's file has them.
func defaultWarnings(p *policy.Policy, controller *policy.Report, brokers map[int32][]ConfigEntry, changes ConfigChanges) (warnings []string) {
	var ofController []string // the rules
	for _, v := range p.ViolationsOfDefaults(controller.Partitions, controller.Replicas, defaultsAfter(changes, brokers).Inherited) {
		if changes[v.Rule] == nil {
			continue
		}
		value, remedy := countKeys[v.Rule]+"="+v.Value, "change it in the files of the controllers, and of each broker that sets it"
		if v.Rule == config.PolicyLimitsKey {
			value, remedy = v.Value, remedyForDefault(v.Value)
		}
		ofController = append(ofController, v.Rule)
		warnings = append(warnings, fmt.Sprintf("the default %s breaks %s, so a new topic with that default is refused, also in an auto-creation; %s", value, v.Rule, remedy))
	}
	ofBrokers := make(map[string][]string) // the brokers for each rule
	for _, id := range slices.Sorted(maps.Keys(brokers)) {
		partitions := cmp.Or(countIn(brokers[id], config.PolicyMaxPartitionsKey), controller.Partitions)
		replicas := cmp.Or(countIn(brokers[id], config.PolicyMinReplicasKey), controller.Replicas)
		for _, v := range p.ViolationsOfDefaults(partitions, replicas, func(string) []policy.Value { return nil }) {
			if changes[v.Rule] != nil && !slices.Contains(ofController, v.Rule) {
				ofBrokers[v.Rule] = append(ofBrokers[v.Rule], fmt.Sprintf("%d (%s)", id, v.Value))
			}
		}
	}
	for _, rule := range slices.Sorted(maps.Keys(ofBrokers)) {
		warnings = append(warnings, fmt.Sprintf("%s breaks %s on these brokers, so their auto-creations are refused: %s; change it in their files", countKeys[rule], rule, grammar.Some(ofBrokers[rule])))
	}
	return warnings
}

// countIn returns what a broker's file sets for the count that a rule limits, or 0.
func countIn(entries []ConfigEntry, rule string) int {
	for _, e := range entries {
		if count, err := strconv.Atoi(text(e.Value)); e.Name == countKeys[rule] && !e.IsDefault() && err == nil {
			return count
		}
	}
	return 0
}

// remedyForDefault takes a topic config as KEY=VALUE.
func remedyForDefault(assignment string) string {
	name, _, _ := strings.Cut(assignment, "=")
	if key, known := config.TopicKey(name); known && len(key.Synonyms) > 0 {
		return "change it with klamm config set brokers " + key.Synonyms[0].Name + "=VALUE"
	}
	return "it has no default that can be changed, so each topic must set it"
}

// defaultsAfter returns the layers by which the controller will judge new topics. It applies the
// changes, because they may be a dry run, or the brokers may not have them yet.
func defaultsAfter(changes ConfigChanges, brokers map[int32][]ConfigEntry) (all policy.Defaults) {
	from := func(source kmsg.ConfigSource, entries []ConfigEntry) map[string]string {
		values := make(map[string]string)
		for _, e := range entries {
			if e.Value != nil && e.Source == sourceName(source) {
				values[e.Name] = *e.Value
			}
		}
		return values
	}
	for _, id := range slices.Sorted(maps.Keys(brokers)) {
		shared := from(kmsg.ConfigSourceDynamicDefaultBrokerConfig, brokers[id])
		for name, value := range changes {
			delete(shared, name)
			if value != nil {
				shared[name] = *value
			}
		}
		all = append(all, policy.NodeDefaults{Layers: config.Layers{
			Broker:        config.FromMap(from(kmsg.ConfigSourceDynamicBrokerConfig, brokers[id])),
			BrokerDefault: config.FromMap(shared),
			Static:        config.FromMap(from(kmsg.ConfigSourceStaticBrokerConfig, brokers[id])),
		}})
	}
	return all
}
