package policy

import (
	"slices"
	"strings"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/protocol"
)

// This file decides what may change in an internal topic. A coordinator finds a key's state by its hash over the
// number of partitions, and needs the records for as long as the key exists. Kafka refuses none of these changes.

// stateOf says what is lost with the records of an internal topic.
var stateOf = map[string]string{
	protocol.OffsetsTopic:          "the offsets of groups",
	protocol.TransactionStateTopic: "open transactions and the fencing of producers",
	protocol.ShareGroupStateTopic:  "the positions of share groups",
}

// checkState refuses a step that costs a coordinator its state, unless the exemption spells out the topic's name. A
// pattern such as .* was written for the other rules.
func (p *Policy) checkState(topic, step string) error {
	if !protocol.IsInternalTopic(topic) {
		return nil
	}
	if p.exempt != nil && p.exempt.MatchString(topic) && slices.Contains(strings.FieldsFunc(p.exempt.String(), isPatternSyntax), topic) {
		return nil
	}
	return protocol.Errorf(protocol.ErrPolicyViolation, "%s the internal topic '%s' would lose %s. To do that anyway, add its whole name to %s.",
		step, topic, stateOf[topic], config.PolicyExemptKey)
}

func isPatternSyntax(r rune) bool { return strings.ContainsRune(`.*+?|()[]{}^$\:`, r) }

// CheckInternalDeletion judges DeleteTopics, after CheckDeletion.
func (p *Policy) CheckInternalDeletion(topic string) error { return p.checkState(topic, "Deleting") }

// RequiredConfig is a config with which an internal topic keeps its coordinator's state.
type RequiredConfig struct {
	Key, Value string
	// isMet reports whether a topic's settings have the same effect.
	isMet func(config.Topic) bool
}

var (
	compactedState = []RequiredConfig{{"cleanup.policy", "compact", func(t config.Topic) bool { return t.Compact && !t.Delete }}}
	// The records of share groups are changes, so compaction would lose some. Their coordinator deletes the obsolete ones.
	prunedState = []RequiredConfig{
		{"cleanup.policy", "delete", func(t config.Topic) bool { return !t.Compact }},
		{"retention.ms", "-1", func(t config.Topic) bool { return !t.Delete || t.RetentionMs < 0 }},
		{"retention.bytes", "-1", func(t config.Topic) bool { return !t.Delete || t.RetentionBytes < 0 }},
	}
)

// MissingConfigs returns the configs that an internal topic needs, and that its settings lack.
func MissingConfigs(topic string, settings config.Topic) (missing []RequiredConfig) {
	if !protocol.IsInternalTopic(topic) {
		return nil
	}
	required := compactedState
	if topic == protocol.ShareGroupStateTopic {
		required = prunedState
		settings.Delete = settings.Delete || settings.Compact // the required policy brings the retention into effect
	}
	for _, r := range required {
		if !r.isMet(settings) {
			missing = append(missing, r)
		}
	}
	return missing
}

// WithRequiredConfigs returns the configs that a broker applies to a topic. The configs that an internal topic needs
// replace others, which may come from a broker's defaults, an earlier release or Kafka.
func WithRequiredConfigs(topic string, layers config.Layers) config.Lookup {
	if !protocol.IsInternalTopic(topic) {
		return layers.Topic
	}
	own, missing := layers.Topic, MissingConfigs(topic, config.ResolveTopic(layers))
	return func(key string) (string, bool) {
		for _, r := range missing {
			if r.Key == key {
				return r.Value, true
			}
		}
		return own(key)
	}
}

// CheckInternalConfigs judges a change of a topic's configs. Before a creation, before is nil. A topic that already
// lacks a required config may still change otherwise.
func CheckInternalConfigs(topic string, defaults config.Layers, before, after config.Lookup) error {
	if !protocol.IsInternalTopic(topic) {
		return nil
	}
	missingWith := func(own config.Lookup) []RequiredConfig {
		defaults.Topic = own
		return MissingConfigs(topic, config.ResolveTopic(defaults))
	}
	for _, r := range missingWith(after) {
		wasMissing := before != nil && slices.ContainsFunc(missingWith(before), func(old RequiredConfig) bool { return old.Key == r.Key })
		if !wasMissing || !sameValue(before, after, r.Key) {
			return protocol.Errorf(protocol.ErrInvalidConfig, "The internal topic '%s' needs %s=%s to keep %s.", topic, r.Key, r.Value, stateOf[topic])
		}
	}
	return nil
}

func sameValue(a, b config.Lookup, key string) bool {
	valueInA, isInA := a(key)
	valueInB, isInB := b(key)
	return valueInA == valueInB && isInA == isInB
}
