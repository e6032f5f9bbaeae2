package mirrorstate

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/config"
)

const (
	// MinISRKey is the topic config of Replication.MinISR.
	MinISRKey = "min.insync.replicas"
	// differenceKey has limited timestamps in both directions before Kafka 4.0 (KIP-937).
	differenceKey = "message.timestamp.difference.max.ms"
	unlimitedMs   = "9223372036854775807"
)

// CopiedConfigs are the topic configs whose effective values on the source become the topic's own.
// Until the topic is promoted, they can be changed here only while its copy is paused.
func CopiedConfigs() []string {
	return []string{
		"cleanup.policy", "compression.type", "delete.retention.ms", "max.compaction.lag.ms", "max.message.bytes",
		"message.timestamp.after.max.ms", "message.timestamp.before.max.ms", "message.timestamp.type",
		"min.cleanable.dirty.ratio", "min.compaction.lag.ms", "retention.bytes", "retention.ms",
	}
}

// initialConfigs are copied when a topic is created, if the source's topic overrides them. They decide
// how soon records are on the disk, and how late retention and compaction act.
var initialConfigs = []string{"flush.messages", "segment.bytes", "segment.ms"}

// ConfigsToRead returns the keys that Translate needs for everything but TopicConfigs.Local.
func ConfigsToRead() []string {
	return slices.Concat(CopiedConfigs(), initialConfigs, []string{MinISRKey, differenceKey})
}

// TopicConfigs are the configs of a source's topic, in this cluster's terms.
type TopicConfigs struct {
	// Copied has the values of CopiedConfigs, which the copy follows.
	Copied map[string]string
	// Local has the topic's other overrides, apart from its minimum ISR. Each cluster has its own values of these.
	Local  map[string]string
	MinISR int
	// Tiered is set if the source keeps a part of the records in remote storage.
	Tiered bool
}

// Translate turns the description of a source's topic into the configs of its copy. Other products and
// older versions have other keys and values for the same behaviour.
func (d Definition) Translate(described []kmsg.DescribeConfigsResponseResourceConfig) TopicConfigs {
	c := TopicConfigs{Copied: make(map[string]string), Local: make(map[string]string), MinISR: 1}
	copied, difference := CopiedConfigs(), unlimitedMs
	for _, entry := range described {
		if entry.Value == nil {
			continue
		}
		key, value := entry.Name, *entry.Value
		switch {
		case slices.Contains(copied, key):
			c.Copied[key] = translateValue(key, value)
		case key == differenceKey:
			difference = translateValue(key, value)
		case key == MinISRKey:
			minISR, _ := strconv.Atoi(value) // an invalid value requires nothing
			c.MinISR = max(minISR, 1)
		case entry.Source == kmsg.ConfigSourceDynamicTopicConfig:
			c.Local[key] = value
		}
		enablesTiering := key == "remote.storage.enable" || key == "confluent.tier.enable" || key == "redpanda.remote.write"
		c.Tiered = c.Tiered || (enablesTiering && value == "true")
	}
	// Kafka 3.6 to 3.9 have all three keys, and use the old one while the new one is unlimited.
	for _, key := range []string{"message.timestamp.after.max.ms", "message.timestamp.before.max.ms"} {
		if value, described := c.Copied[key]; !described || value == unlimitedMs {
			c.Copied[key] = difference
		}
	}
	maps.Copy(c.Copied, d.Overrides)
	return c
}

// translateValue keeps a value that it does not know, so that the controller refuses an invalid one by name.
func translateValue(key, value string) string {
	number, err := strconv.ParseInt(value, 10, 64)
	// Redpanda turns a limit off with -1, and its sizes are unsigned.
	isOff := number < 0 || errors.Is(err, strconv.ErrRange)
	switch key {
	case "cleanup.policy":
		return strings.ReplaceAll(value, " ", "")
	case "compression.type":
		if value == "none" {
			return "uncompressed"
		}
	case "retention.bytes", "retention.ms":
		if isOff && (key == "retention.ms" || number > 0) { // any negative size is valid
			return "-1"
		}
	case "delete.retention.ms", "max.compaction.lag.ms", "message.timestamp.after.max.ms", "message.timestamp.before.max.ms", differenceKey:
		if isOff {
			return unlimitedMs
		}
	case "min.cleanable.dirty.ratio", "min.compaction.lag.ms":
		if number < 0 {
			return "0"
		}
	case "max.message.bytes":
		if number > math.MaxInt32 {
			return strconv.Itoa(math.MaxInt32)
		}
	}
	return value
}

// Initial returns the configs of a new copy. An override that is invalid here, such as a segment size
// that only Kafka 3 accepts, is left out, because it does not change what the topic holds.
func (c TopicConfigs) Initial() map[string]string {
	values := maps.Clone(c.Copied)
	for _, key := range initialConfigs {
		if value, isSet := c.Local[key]; isSet && config.ValidateTopic(map[string]string{key: value}, config.Layers{}) == nil {
			values[key] = value
		}
	}
	return values
}

func validateOverrides(overrides map[string]string) error {
	for _, key := range slices.Sorted(maps.Keys(overrides)) {
		if !slices.Contains(CopiedConfigs(), key) {
			return fmt.Errorf("a mirror does not copy %.100q, so set it with klamm topic alter; it copies %s", key, strings.Join(CopiedConfigs(), ", "))
		}
	}
	return config.ValidateTopic(overrides, config.Layers{})
}

// Replication says how many brokers hold a topic's records.
type Replication struct {
	Replicas int `json:"replicas"`
	// MinISR is the effective min.insync.replicas, so it is at most Replicas.
	MinISR int `json:"minIsr"`
}

// ReplicationOf takes the partition with the fewest replicas, because a reassignment adds some for a while.
func ReplicationOf(t *kmsg.MetadataResponseTopic, minISR int) (r Replication) {
	for i, p := range t.Partitions {
		if i == 0 || len(p.Replicas) < r.Replicas {
			r.Replicas = len(p.Replicas)
		}
	}
	r.MinISR = min(minISR, r.Replicas)
	return r
}

// ForCopy returns the replication of a copy, in a cluster with the given defaults and number of brokers.
func (r Replication) ForCopy(defaults Replication, brokers int) Replication {
	replicas := max(defaults.Replicas, min(r.Replicas, brokers))
	return Replication{Replicas: replicas, MinISR: min(max(defaults.MinISR, r.MinISR), replicas)}
}
