package config

import (
	"slices"
	"strings"
)

// This file has the rules for values that are invalid only together with another key's.

// boundedKeys are the keys that checkBounded judges.
var boundedKeys = []string{
	"max.connections.per.ip", "log.cleaner.threads",
	"group.consumer.assignment.interval.ms", "group.share.assignment.interval.ms", "group.streams.assignment.interval.ms",
}

// checkBounded returns why another key forbids a value, or nil. The texts are Kafka's. Layers calls it
// for each stored value, so it must not read any of boundedKeys.
func (l Layers) checkBounded(name, text string) error {
	if !slices.Contains(boundedKeys, name) {
		return nil
	}
	value := brokerIndex[name].parseResolved(text).Int
	switch name {
	case "max.connections.per.ip":
		if value == 0 && l.brokerText(perIPOverridesKey) == "" {
			return errorf("requirement failed: max.connections.per.ip can be set to zero only if max.connections.per.ip.overrides property is set.")
		}
	case "log.cleaner.threads":
		if value > 0 && l.brokerInt(cleanerMapKey)/value <= minCleanerMapBytes {
			return errCleanerMapTooSmall
		}
	default:
		most := strings.Replace(name, ".assignment.", ".max.assignment.", 1)
		if value > l.brokerInt(most) {
			return errorf("%s must be less than or equal to %s", name, most)
		}
	}
	return nil
}

const (
	minLagKey = "min.compaction.lag.ms"
	maxLagKey = "max.compaction.lag.ms"
)

// checkCompactionLags refuses a maximum lag that the cleaner cannot honour, because it always waits for the minimum lag.
// The text is Kafka's.
func (l Layers) checkCompactionLags() error {
	if least, most := l.topicValue(minLagKey).Int, l.topicValue(maxLagKey).Int; least > most {
		return errorf("conflict topic config setting %s (%d) > %s (%d)", minLagKey, least, maxLagKey, most)
	}
	return nil
}

// Conflict is a broker config that another one forbids.
type Conflict struct {
	Key    string
	Reason string
}

func (l Layers) conflicts() (all []Conflict) {
	add := func(key string, err error) {
		if err != nil {
			all = append(all, Conflict{key, err.Error()})
		}
	}
	for _, name := range boundedKeys {
		set, _ := l.brokerSetting(name, false)
		add(name, l.checkBounded(name, set.Value))
	}
	// Layers skips neither side of these, because the shorter of the two limits simply comes first.
	age, size := l.retention("ms"), l.retention("bytes")
	add("log.local.retention.ms", dynamicError(age.checkLocal("log.")))
	add("log.local.retention.bytes", dynamicError(size.checkLocal("log.")))
	add("log.remote.copy.lag.ms", dynamicError(age.checkCopyLag("log.")))
	add("log.remote.copy.lag.bytes", dynamicError(size.checkCopyLag("log.")))
	return all
}

func addedConflicts(now, next Layers) []Conflict {
	existing := now.conflicts()
	return slices.DeleteFunc(next.conflicts(), func(c Conflict) bool { return slices.Contains(existing, c) })
}

// StoredConflicts returns the conflicts that a broker's dynamic configs cause.
func (l Layers) StoredConflicts() []Conflict { return addedConflicts(Layers{Static: l.Static}, l) }

// ValidateConflicts refuses a change of a broker's dynamic configs that causes a conflict. One that
// exists already must not block the change of other keys.
func ValidateConflicts(now, next Layers) error {
	if added := addedConflicts(now, next); len(added) > 0 {
		return errorf("%s", added[0].Reason)
	}
	return nil
}
