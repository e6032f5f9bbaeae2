package admin

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/internal/base/urlsecret"
	"github.com/klamm/klamm/protocol"
)

// ConfigChange is a config with its present value, and what a change makes of it. Its Source is
// empty if the resource does not list it.
type ConfigChange struct {
	ConfigEntry
	NewValue *string `json:"newValue"` // nil if unset or sensitive
	Unset    bool    `json:"unset"`
	// Fallback is what applies after the config is unset, if that is known. The secrets of a URL are
	// hidden in it. Value and NewValue are whole, because scripts compare and restore them.
	Fallback *ConfigEntry `json:"fallback,omitempty"`
}

// OwnSource returns the source of the configs that are set on the resource itself.
func (r ConfigResource) OwnSource() string {
	switch {
	case r.Type == kmsg.ConfigResourceTypeTopic:
		return sourceName(kmsg.ConfigSourceDynamicTopicConfig)
	case r.Type == kmsg.ConfigResourceTypeGroupConfig:
		return sourceName(kmsg.ConfigSourceGroupConfig)
	case r.Type == kmsg.ConfigResourceTypeBrokerLogger:
		return sourceName(kmsg.ConfigSourceDynamicBrokerLoggerConfig)
	case r.Name == "":
		return sourceName(kmsg.ConfigSourceDynamicDefaultBrokerConfig)
	}
	return sourceName(kmsg.ConfigSourceDynamicBrokerConfig)
}

// CompareConfigs returns changes with the present values, by name. It neither validates nor makes
// them. After an error, it returns them without these values.
func (c *Client) CompareConfigs(ctx context.Context, r ConfigResource, changes ConfigChanges) ([]ConfigChange, error) {
	names := slices.Sorted(maps.Keys(changes))
	var described []describedConfig
	err := c.runOnConfigs(ctx, func(ctx context.Context) (err error) {
		described, err = c.configsWithSynonyms(ctx, r, names)
		return err
	})
	var compared []ConfigChange
	for _, name := range names {
		change := ConfigChange{ConfigEntry: ConfigEntry{Name: name, Sensitive: mayBeSecret(r, name)}, Unset: changes[name] == nil}
		if i := slices.IndexFunc(described, func(e describedConfig) bool { return e.Name == name }); i >= 0 {
			change.ConfigEntry = entryOf(described[i])
			if change.Unset {
				change.Fallback = fallback(r, described[i])
			}
			if change.Unset && change.Fallback == nil && r.Type == kmsg.ConfigResourceTypeTopic {
				change.Fallback = c.topicDefault(ctx, name)
			}
		}
		if !change.Sensitive && !change.Unset {
			change.NewValue = changes[name]
		}
		if change.Fallback != nil && change.Fallback.Value != nil {
			change.Fallback.Value = new(urlsecret.HideInConfig(name, *change.Fallback.Value))
		}
		compared = append(compared, change)
	}
	return compared, err
}

// configsWithSynonyms describes at least the named configs that the resource has.
func (c *Client) configsWithSynonyms(ctx context.Context, r ConfigResource, names []string) ([]describedConfig, error) {
	if c.onlyInLog(r) {
		return c.configsInLog(ctx, r)
	}
	if err := c.checkBroker(ctx, r); err != nil {
		return nil, err
	}
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.IncludeSynonyms, req.Resources = true, []kmsg.DescribeConfigsRequestResource{{ResourceType: r.Type, ResourceName: r.Name, ConfigNames: names}}
	resp, err := req.RequestWith(ctx, c.configNode())
	if err != nil || len(resp.Resources) == 0 {
		return nil, err
	}
	return resp.Resources[0].Configs, refusal(protocol.Error(resp.Resources[0].ErrorCode), resp.Resources[0].ErrorMessage)
}

// mayBeSecret judges a key that the cluster has not described.
func mayBeSecret(r ConfigResource, name string) bool {
	key, known := config.DynamicKey(name)
	return r.Type == kmsg.ConfigResourceTypeBroker && (!known || key.Sensitive())
}

// fallback returns the value that a config has without the resource's own setting, or nil if that is unknown.
func fallback(r ConfigResource, e describedConfig) *ConfigEntry {
	if sourceName(e.Source) != r.OwnSource() {
		return new(entryOf(e))
	}
	for _, s := range e.ConfigSynonyms {
		if s.Name != e.Name || s.Source != e.Source {
			return &ConfigEntry{Name: e.Name, Value: inUnitOf(e.Name, s.Name, s.Value), Source: sourceName(s.Source), Sensitive: e.IsSensitive}
		}
	}
	return nil
}

// topicDefault returns the value of a topic config that has no further synonym in its description,
// or nil if that is unknown. Brokers leave out log.retention.hours unless log.retention.ms is set.
func (c *Client) topicDefault(ctx context.Context, name string) *ConfigEntry {
	key, known := config.TopicKey(name)
	if !known || key.Null {
		return nil
	}
	if len(key.Synonyms) == 0 {
		return &ConfigEntry{Name: name, Value: new(key.Default), Source: sourceName(kmsg.ConfigSourceDefaultConfig)}
	}
	entries, _ := call(ctx, c, c.configsOfAnyBroker) // the principal may lack the right
	for _, synonym := range key.Synonyms {
		if i := slices.IndexFunc(entries, func(e ConfigEntry) bool { return e.Name == synonym.Name && e.Value != nil }); i >= 0 {
			return &ConfigEntry{Name: name, Value: inUnitOf(name, synonym.Name, entries[i].Value), Source: entries[i].Source}
		}
	}
	return nil
}

// inUnitOf converts the value of a synonym, such as log.retention.hours for retention.ms.
func inUnitOf(key, synonym string, value *string) *string {
	if ms, ok := grammar.SynonymInMs(key, synonym, text(value)); ok {
		return new(strconv.FormatInt(max(-1, ms), 10))
	}
	return value
}

// lowValues are the values below which a number was almost certainly meant in a larger unit. Each
// has a topic's key and its brokers' default.
var lowValues = []struct {
	keys        []string
	below       int64
	consequence string
}{
	{[]string{"retention.ms", "log.retention.ms"}, 60_000, "so records are deleted almost at once; it counts milliseconds, unless it has a unit as in 7d"},
	{[]string{"retention.bytes", "log.retention.bytes"}, 1 << 20, "so each partition keeps only its newest segment; it counts bytes, unless it has a unit as in 10GiB"},
	{[]string{"segment.ms", "log.roll.ms"}, 1000, "so almost every batch gets a segment of its own; it counts milliseconds, unless it has a unit as in 1d"},
	{[]string{"max.message.bytes", "message.max.bytes"}, 1024, "so almost every record is refused; it counts bytes, unless it has a unit as in 10MiB"},
	{[]string{leaderRate, followerRate}, 1024, "so throttled replicas hardly advance; it counts bytes, unless it has a unit as in 50MB"},
}

const minISRKey = "min.insync.replicas"

// ConfigWarnings describes the changes that are valid, but almost certainly mistakes. It leaves out
// what the principal may not look up.
func (c *Client) ConfigWarnings(ctx context.Context, r ConfigResource, changes ConfigChanges) []string {
	warnings := append(changes.lowValues(), c.patternWarnings(ctx, r, changes)...)
	if changes.setsPolicy(r) && c.kgo != nil {
		warnings = append(warnings, c.policyWarnings(ctx, changes)...)
	}
	minISR, err := strconv.Atoi(text(changes[minISRKey]))
	if err != nil || minISR < 2 {
		return warnings
	}
	unsuited, _ := call(ctx, c, func(ctx context.Context) ([]string, error) { return c.unsuitedTopics(ctx, r, minISR) })
	return append(warnings, unsuited...)
}

// NewTopicWarnings is ConfigWarnings for a topic that CreateTopic has returned. It also looks at the
// min.insync.replicas that the topic has inherited.
func (c *Client) NewTopicWarnings(ctx context.Context, t NewTopic) []string {
	warnings := t.configChanges().lowValues()
	required, notSet := strconv.Atoi(t.Configs[minISRKey])
	if notSet != nil {
		inherited, _ := call(ctx, c, func(ctx context.Context) (map[string]int, error) { // the topic may not exist yet
			return minInSyncReplicas(ctx, &configReader{c: c}, []topicMetadata{{Topic: &t.Name}})
		})
		required = inherited[t.Name]
	}
	if risk := checkMinISR(required, int(t.ReplicationFactor)); risk != nil && t.ReplicationFactor > 0 {
		warnings = append(warnings, risk.Error())
	}
	return warnings
}

func (changes ConfigChanges) lowValues() (warnings []string) {
	for _, low := range lowValues {
		for _, key := range low.keys {
			value := strings.TrimSpace(text(changes[key]))
			if n, err := strconv.ParseInt(value, 10, 64); err == nil && n >= 0 && n < low.below {
				warnings = append(warnings, fmt.Sprintf("%s is %s, %s", key, grammar.WithUnit(key, value), low.consequence))
			}
		}
	}
	return warnings
}

// unsuitedTopics describes the topics that have too few replicas for a new min.insync.replicas of a resource.
func (c *Client) unsuitedTopics(ctx context.Context, r ConfigResource, minISR int) ([]string, error) {
	if r.Type == kmsg.ConfigResourceTypeTopic {
		t, err := c.topic(ctx, r.Name)
		if risk := checkMinISR(minISR, lowestFactor(t)); err == nil && risk != nil {
			return []string{risk.Error()}, nil
		}
		return nil, err
	}
	meta, err := c.metadata(ctx)
	if err != nil {
		return nil, err
	}
	var warnings []string
	if minISR >= len(meta.Brokers) {
		warnings = append(warnings, fmt.Sprintf("%s is %d, and %d broker(s) are running, so no topic that inherits it can lose a replica", minISRKey, minISR, len(meta.Brokers)))
		return warnings, nil
	}
	var few []ConfigResource
	for _, t := range meta.Topics {
		if factor := lowestFactor(t); factor > 1 && factor <= minISR {
			few = append(few, TopicResource(text(t.Topic)))
		}
	}
	configs, err := describeConfigs(ctx, &configReader{c: c}, few, minISRKey)
	few = slices.DeleteFunc(few, func(topic ConfigResource) bool {
		return len(configs[topic]) != 1 || configs[topic][0].Source == topic.OwnSource()
	})
	if len(few) > 0 {
		warnings = append(warnings, fmt.Sprintf("%d topic(s), such as %q, inherit %s=%d and have no more replicas than that, so acks=all will fail while any of these is down",
			len(few), few[0].Name, minISRKey, minISR))
	}
	return warnings, err
}

// lowestFactor is 0 for a topic without partitions.
func lowestFactor(t topicMetadata) (factor int) {
	for i, p := range t.Partitions {
		if i == 0 || len(p.Replicas) < factor {
			factor = len(p.Replicas)
		}
	}
	return factor
}
