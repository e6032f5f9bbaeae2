package config

import (
	"maps"
	"slices"
	"strings"

	"github.com/klamm/klamm/internal/base/grammar"
)

// removedKeys were keys of earlier Kafka releases. The value is the successor,
// if there is one.
var removedKeys = map[string]string{
	"advertised.host.name":                    "advertised.listeners",
	"advertised.port":                         "advertised.listeners",
	"auto.include.jmx.reporter":               "",
	"broker.id.generation.enable":             "node.id",
	"control.plane.listener.name":             "controller.listener.names",
	"controlled.shutdown.max.retries":         "",
	"controlled.shutdown.retry.backoff.ms":    "",
	"delegation.token.master.key":             "delegation.token.secret.key",
	"host.name":                               "listeners",
	"inter.broker.protocol.version":           "the feature metadata.version",
	"leader.imbalance.per.broker.percentage":  "",
	"log.message.downconversion.enable":       "",
	"log.message.format.version":              "",
	"log.message.timestamp.difference.max.ms": "log.message.timestamp.before.max.ms and log.message.timestamp.after.max.ms",
	"offsets.commit.required.acks":            "",
	"port":                                    "listeners",
	"quota.consumer.default":                  "",
	"quota.producer.default":                  "",
	"reserved.broker.max.id":                  "",
}

// classify reports every key that is set and has no effect. It returns the
// unknown keys and the known ones, sorted.
func (r *reader) classify(c *Config) (unknown, unused []string) {
	listeners := c.configuredListeners()
	for _, name := range slices.Sorted(maps.Keys(r.values)) {
		support := SupportOf(name)
		switch support.Status {
		case Unknown:
			if name == PolicyProtectedKey && trim(r.values[name].Value) != "" {
				r.fail(name, "a file cannot protect topics, because all nodes must agree on them; remove the key, and set it with klamm config set brokers")
				continue
			}
			r.note(name, "ignored: "+explainUnknown(name))
			unknown = append(unknown, name)
			continue
		case Honoured:
			r.checkPattern(name)
			if advice := r.pluginAdvice(name); advice != "" && IsProviderKey(name) {
				r.note(name, "klamm cannot load Java classes"+advice)
			}
			base, ok := listenerKey(name)
			if !ok || slices.ContainsFunc(listeners, func(l string) bool { return name == listenerPrefix(l)+base }) {
				continue
			}
			r.note(name, "ignored: the prefix is not the lower-case name of one of this node's listeners")
		case Unsupported:
			r.note(name, "ignored: "+support.Reason+r.pluginAdvice(name))
		case Guard:
			if support == guardTLSProvider && !c.usesProtocol(Listener.UsesTLS) {
				r.note(name, "ignored: "+support.Reason)
			} else if restricts(name, r.values[name].Value) {
				r.guard(name, support.Reason+r.pluginAdvice(name))
			}
		}
		unused = append(unused, name)
	}
	r.checkCleaner()
	r.checkAllowList()
	return unknown, unused
}

// explainUnknown tells removed, misplaced and misspelled keys apart.
func explainUnknown(name string) string {
	successor, removed := removedKeys[name]
	switch topic := topicIndex[name]; {
	case successor != "":
		return "the key was removed from Kafka; use " + successor
	case removed, strings.HasPrefix(name, "zookeeper."), strings.HasPrefix(name, "password.encoder."):
		return "the key was removed from Kafka"
	case strings.HasPrefix(name, bitnamiPrefix):
		return "KAFKA_CFG_ variables are read only if nothing else sets process.roles and node.id; use " + envName(name[len(bitnamiPrefix):])
	case DynamicMode(name) != ReadOnly:
		return "the key can only be set dynamically, with klamm config set"
	case topic != nil && len(topic.Synonyms) > 0:
		return "this is a topic config; its broker default is " + topic.Synonyms[0].Name
	}
	if nearest := nearestKey(name); nearest != "" {
		return "unknown key; did you mean " + nearest + "?"
	}
	return "unknown key"
}

// nearestKey returns the known key that is a few edits from name, if any.
func nearestKey(name string) string {
	return grammar.NearestKey(name, maps.Keys(staticIndex))
}
