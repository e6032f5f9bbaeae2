package config

import (
	"cmp"
	"slices"
	"strings"
)

// This file finds the stored configs under which Kafka or an earlier release has kept more records than klamm would.

// retentionKeys are the topic keys that decide how long a record is kept.
var retentionKeys = []string{"retention.ms", "retention.bytes", "min.compaction.lag.ms", "delete.retention.ms", "cleanup.policy"}

// cleanerOff are the settings that stop compaction. Only a file can have them.
var cleanerOff = []Setting{{Name: "log.cleaner.enable", Value: "false"}, {Name: "log.cleaner.threads", Value: "0"}}

// RetentionKey returns the key that sets the same as a broker key, and overrides its synonyms. It
// returns "" unless that decides how long records are kept.
func RetentionKey(name string) string {
	if inheriting := inheritingKeys[name].key; inheriting != nil && slices.Contains(retentionKeys, inheriting.Name) {
		return inheriting.Synonyms[0].Name
	}
	if slices.ContainsFunc(cleanerOff, func(off Setting) bool { return off.Name == name }) {
		return name
	}
	return ""
}

// ResolveUnchecked returns the value that releases up to bfd54c24 apply for a topic key. They take
// the strongest layer even if its key is read-only, and replace an invalid value with the default.
func (k *Key) ResolveUnchecked(l Layers) Setting {
	set := k.resolve(l, false)
	if _, err := k.Parse(set.Value); err != nil {
		set.Value = k.Default
	}
	return set
}

// ResolveLongest is Resolve for a topic key, unless Kafka or an earlier release may have kept more
// records with the same layers. It then returns their value.
func (k *Key) ResolveLongest(l Layers) Setting {
	now := k.Resolve(l)
	if !slices.Contains(retentionKeys, k.Name) {
		return now
	}
	before := k.ResolveUnchecked(l)
	// Kafka resolves a reference in any key, so the value may have been the one that keeps the most.
	if reference().MatchString(k.resolve(l, false).Value) {
		before.Value = keepsMost(k)
	}
	if keepsLess(k, before.Value, now.Value) {
		return before
	}
	return now
}

// RetentionCut is a stored config that is ignored now, but that has kept records which the next layer would delete.
type RetentionCut struct {
	// Stored is the ignored config, without its value.
	Stored Setting
	// Key is the broker key whose values are Before and After.
	Key           string
	Before, After string
}

// RetentionCuts compares a broker's defaults with those that it had under an earlier release or Kafka.
func RetentionCuts(l Layers) (cuts []RetentionCut) {
	for _, name := range retentionKeys {
		key := topicIndex[name]
		before, after := key.ResolveLongest(l), key.Resolve(l)
		if before != after {
			stored := Setting{Name: before.Name, Source: before.Source}
			cuts = append(cuts, RetentionCut{stored, key.Synonyms[0].Name, key.Normalize(before.Value), key.Normalize(after.Value)})
		}
	}
	for _, off := range cleanerOff {
		before, _ := l.brokerSetting(off.Name, false)
		if brokerIndex[off.Name].Normalize(before.Value) == off.Value && l.cleaner().Threads > 0 {
			cuts = append(cuts, RetentionCut{Setting{Name: off.Name, Source: before.Source}, off.Name, off.Value, l.brokerText(off.Name)})
		}
	}
	return cuts
}

// KafkaRejection returns a fault for which Kafka may have rejected all of a broker's stored configs,
// or nil. Kafka drops only a read-only or unparsable value alone. names are the keys of the stored
// configs. The rejection is not certain if it depends on what the broker was running with.
func KafkaRejection(l Layers, names []string) (certain bool, fault error) {
	for _, name := range names {
		set, _ := l.brokerSetting(name, false)
		if key, known := DynamicKey(name); known && !isReadOnly(name) && key.accepts(set.Value) {
			fault = cmp.Or(fault, key.checkDynamicValue(set.Value))
		}
	}
	if fault != nil {
		return true, fault
	}
	return false, validateEffective(Layers{Static: l.Static}, l)
}

// StoredRetention returns the limits on retention that a broker has only from its dynamic configs.
func StoredRetention(l Layers) (limits []Setting) {
	file := Layers{Static: l.Static}
	for _, name := range retentionKeys {
		key := topicIndex[name]
		set := key.Resolve(l)
		set.Value = key.Normalize(set.Value)
		if set.Value != key.Normalize(key.Resolve(file).Value) && keepsLess(key, keepsMost(key), set.Value) {
			limits = append(limits, set)
		}
	}
	return limits
}

func keepsMost(key *Key) string {
	switch {
	case key.Type == List:
		return ""
	case strings.HasPrefix(key.Name, "retention."):
		return "-1"
	}
	return "9223372036854775807"
}

// keepsLess compares two valid values. A negative number sets no limit, and each cleanup policy removes records.
func keepsLess(key *Key, before, after string) bool {
	from, _ := key.parse(before)
	to, _ := key.parse(after)
	if key.Type == List {
		return slices.ContainsFunc(to.List, func(policy string) bool { return !slices.Contains(from.List, policy) })
	}
	return to.Int >= 0 && (from.Int < 0 || to.Int < from.Int)
}
