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

func TestCommonPluginsAreNamedWithTheirReplacements(t *testing.T) {
	const cruiseControl = "metric.reporters=org.apache.kafka.common.metrics.JmxReporter, com.linkedin.kafka.cruisecontrol.metricsreporter.CruiseControlMetricsReporter"
	for _, c := range []struct {
		setting string
		source  kmsg.ConfigSource
		want    string
	}{
		{cruiseControl, kmsg.ConfigSourceStaticBrokerConfig, "klamm cluster rebalance"},
		{cruiseControl, kmsg.ConfigSourceDynamicDefaultBrokerConfig, "Cruise Control: it gets no samples"},
		{"authorizer.class.name=org.apache.ranger.authorization.kafka.authorizer.RangerKafkaAuthorizer", kmsg.ConfigSourceStaticBrokerConfig, "Apache Ranger"},
		{"create.topic.policy.class.name=com.example.Policy", kmsg.ConfigSourceStaticBrokerConfig, "klamm.policy.min.replication.factor"},
		{"alter.config.policy.class.name=com.example.Policy", kmsg.ConfigSourceDynamicDefaultBrokerConfig, "klamm.policy.config.limits"},
		{"client.quota.callback.class=io.strimzi.kafka.quotas.StaticQuotaCallback", kmsg.ConfigSourceStaticBrokerConfig, "klamm quota set"},
		{"sasl.server.callback.handler.class=io.strimzi.kafka.oauth.server.JaasServerOauthValidatorCallbackHandler", kmsg.ConfigSourceStaticBrokerConfig, "jwks"},
	} {
		var entries []admin.ConfigEntry
		for _, setting := range []string{"process.roles=broker", "node.id=1", "controller.quorum.voters=2@c:9093", "controller.listener.names=CONTROLLER", c.setting} {
			name, value, _ := strings.Cut(setting, "=")
			entries = append(entries, admin.ConfigEntry{Name: name, Value: &value, Source: kmsg.ConfigSourceStaticBrokerConfig.String()})
		}
		entries[len(entries)-1].Source = c.source.String()
		if r := checkBrokerConfigs(entries); !strings.Contains(strings.Join(append(r.Blockers, r.Warnings...), "\n"), c.want) {
			t.Errorf("%s: want %q in %+v", c.setting, c.want, r)
		}
	}
}
