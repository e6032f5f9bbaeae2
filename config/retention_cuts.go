package config

import (
	"slices"
	"strings"
)

// This file finds the stored configs that Layers skips, although they have kept records until now.

// retentionKeys are the topic keys that decide how long a record is kept.
var retentionKeys = []string{"retention.ms", "retention.bytes", "min.compaction.lag.ms", "delete.retention.ms", "cleanup.policy"}

// cleanerOff are the settings that stop compaction. Only a file can have them.
var cleanerOff = []Setting{{Name: "log.cleaner.enable", Value: "false"}, {Name: "log.cleaner.threads", Value: "0"}}

// canCutRetention reports whether a broker key can be that of a RetentionCut.
func canCutRetention(name string) bool {
	if inheriting := inheritingKeys[name].key; inheriting != nil {
		return slices.Contains(retentionKeys, inheriting.Name)
	}
	return slices.ContainsFunc(cleanerOff, func(off Setting) bool { return off.Name == name })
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
		before, after := key.ResolveUnchecked(l), key.Resolve(l)
		// Kafka resolves a reference in any key, so the value may have been the one that keeps the most.
		if reference().MatchString(key.resolve(l, false).Value) {
			before.Value = keepsMost(key)
		}
		if keepsLess(key, before.Value, after.Value) {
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
