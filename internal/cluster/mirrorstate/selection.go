package mirrorstate

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/klamm/klamm/internal/base/grammar"
	"github.com/klamm/klamm/protocol"
)

// Matcher compiles a pattern of a Definition.
func Matcher(pattern string) (func(name string) bool, error) {
	if len(pattern) > MaxPatternBytes {
		return nil, fmt.Errorf("a pattern has %d bytes, but at most %d are allowed", len(pattern), MaxPatternBytes)
	}
	whole, err := grammar.WholeName(pattern)
	if err != nil {
		return nil, fmt.Errorf("%.100q is not a regular expression, such as 'orders|shop\\..*' or '.*': %w", pattern, err)
	}
	return func(name string) bool { return pattern != "" && whole.MatchString(name) }, nil
}

// IsInternal reports whether a topic holds the state of a cluster's own brokers, so that no pattern selects it.
// Brokers do not mark all of these as internal.
func IsInternal(topic string) bool {
	switch topic {
	case protocol.OffsetsTopic, protocol.TransactionStateTopic, protocol.ShareGroupStateTopic,
		"__cluster_metadata", "__remote_log_metadata", "_confluent-link-metadata", "_confluent-tier-state":
		return true
	}
	return hasAnyPrefix(topic, "__amazon_msk_canary", "_confluent_balancer_", "_redpanda.")
}

func hasAnyPrefix(name string, prefixes ...string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

// Excludes reports whether the mirror leaves a topic out, whatever its pattern is.
func (d Definition) Excludes(topic string) bool {
	return IsInternal(topic) || (!d.AllNames && hasAnyPrefix(topic, "__", "_confluent", "_redpanda"))
}

// Selector returns a test whether the mirror starts to copy a topic that it finds on the source.
func (d Definition) Selector() func(topic string) bool { return d.selector(d.Topics) }

// Watcher is Selector, but still selects after a promotion of all topics.
func (d Definition) Watcher() func(topic string) bool { return d.selector(d.WatchedTopics()) }

// WatchedTopics returns the pattern of Watcher.
func (d Definition) WatchedTopics() string { return cmp.Or(d.Topics, d.FormerTopics) }

func (d Definition) selector(pattern string) func(topic string) bool {
	matches, err := Matcher(pattern)
	return func(topic string) bool { return err == nil && !d.Excludes(topic) && matches(topic) }
}
