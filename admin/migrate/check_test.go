package migrate

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/admin"
	"github.com/klamm/klamm/metadata/feature"
)

func TestBrokerConfigsNameEveryBlocker(t *testing.T) {
	var entries []admin.ConfigEntry
	add := func(source kmsg.ConfigSource, settings ...string) {
		for _, setting := range settings {
			name, value, _ := strings.Cut(setting, "=")
			entries = append(entries, admin.ConfigEntry{Name: name, Value: &value, Source: source.String()})
		}
	}
	add(kmsg.ConfigSourceStaticBrokerConfig, "process.roles=broker", "node.id=1", "controller.quorum.voters=2@c:9093",
		"controller.listener.names=CONTROLLER", "listeners=PLAINTEXT://b:9092", "metric.reporters=com.example.Reporter")
	add(kmsg.ConfigSourceDynamicBrokerConfig, "leader.replication.throttled.rate=1000")
	if r := checkBrokerConfigs(entries); len(r.Blockers) > 0 || len(r.Warnings) != 1 || !strings.HasPrefix(r.Warnings[0], "metric.reporters") {
		t.Errorf("without blockers: %+v", r)
	}
	add(kmsg.ConfigSourceStaticBrokerConfig, "authorizer.class.name=com.example.Authorizer", "zookeeper.metadata.migration.enable=true")
	add(kmsg.ConfigSourceDynamicDefaultBrokerConfig, "create.topic.policy.class.name=com.example.Policy")
	blockers := checkBrokerConfigs(entries).Blockers
	for _, want := range []string{"authorizer.class.name", "ZooKeeper", "create.topic.policy.class.name"} {
		if len(blockers) != 3 || !strings.Contains(strings.Join(blockers, "\n"), want) {
			t.Errorf("expected three blockers, one with %s: %q", want, blockers)
		}
	}
}

func TestUnknownFeatureLevelsAreBlockers(t *testing.T) {
	r := newReport()
	r.checkFeature(feature.MetadataVersion, int16(feature.Oldest))
	r.checkFeature("future.version", 0)
	r.checkFeature("future.version", 1)
	r.checkFeature(feature.MetadataVersion, int16(feature.Latest)+1)
	if len(r.Blockers) != 2 {
		t.Errorf("%q", r.Blockers)
	}
}
