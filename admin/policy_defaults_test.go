package admin

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/cluster/policy"
)

func TestDefaultWarnings(t *testing.T) {
	entry := func(name, value string, source kmsg.ConfigSource) ConfigEntry {
		return ConfigEntry{Name: name, Value: &value, Source: sourceName(source)}
	}
	controller := &policy.Report{Partitions: 6, Replicas: 3, FileDefaults: map[string]string{"log.retention.hours": "1"}}
	retention := entry("log.retention.hours", "48", kmsg.ConfigSourceStaticBrokerConfig)
	shared := entry("min.insync.replicas", "2", kmsg.ConfigSourceDynamicDefaultBrokerConfig)
	brokers := map[int32][]ConfigEntry{
		1: {shared, retention, entry("default.replication.factor", "3", kmsg.ConfigSourceStaticBrokerConfig)},
		2: {shared, retention, entry("default.replication.factor", "2", kmsg.ConfigSourceStaticBrokerConfig), entry("compression.type", "gzip", kmsg.ConfigSourceDynamicBrokerConfig)},
		3: {shared, retention, entry("default.replication.factor", "1", kmsg.ConfigSourceDefaultConfig)},
	}
	for command, want := range map[string]string{
		"klamm.policy.min.replication.factor=2":                                  "",
		"klamm.policy.min.replication.factor=3":                                  "default.replication.factor breaks klamm.policy.min.replication.factor on these brokers, so their auto-creations are refused: 2 (2)",
		"klamm.policy.min.replication.factor=4":                                  "the default default.replication.factor=3 breaks",
		"klamm.policy.max.partitions=5":                                          "the default num.partitions=6 breaks",
		"klamm.policy.topic.names=[a-z]+":                                        "",
		"klamm.policy.config.limits=retention.ms=..2d,min.insync.replicas=2..":   "",
		"klamm.policy.config.limits=retention.ms=..1d":                           "the default retention.ms=172800000 breaks",
		"klamm.policy.config.limits=retention.ms=..1d log.retention.ms=86400000": "",
		"klamm.policy.config.limits=min.insync.replicas=2.. min.insync.replicas": "klamm config set brokers min.insync.replicas=VALUE",
		"klamm.policy.config.limits=compression.type=producer":                   "the default compression.type=gzip breaks",
		"klamm.policy.config.limits=remote.storage.enable=true":                  "each topic must set it",
	} {
		// The command says nothing of a rule that was set earlier.
		changes, settings := make(ConfigChanges), policy.Settings{config.PolicyMaxPartitionsKey: "1"}
		for word := range strings.FieldsSeq(command) {
			name, value, isSet := strings.Cut(word, "=")
			if changes[name] = nil; isSet {
				changes[name], settings[name] = &value, value
			}
		}
		got := defaultWarnings(policy.New(settings), controller, brokers, changes)
		if len(got) != min(len(want), 1) || !strings.Contains(strings.Join(got, ""), want) {
			t.Errorf("%s: got %q, want %q", command, got, want)
		}
	}
}
