package admin

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestAStoredValueThatIsNotInEffectIsFound(t *testing.T) {
	described := func(name string, inEffect *string, stored string) describedConfig {
		synonym := kmsg.DescribeConfigsResponseResourceConfigConfigSynonym{Name: name, Value: &stored, Source: kmsg.ConfigSourceDynamicDefaultBrokerConfig}
		return describedConfig{Name: name, Value: inEffect, ConfigSynonyms: []kmsg.DescribeConfigsResponseResourceConfigConfigSynonym{synonym}}
	}
	got := unapplied([]describedConfig{described("log.retention.ms", nil, "60000"), described("log.cleanup.policy", new("compact,delete"), "compact, delete")})
	if len(got) != 1 || text(got[0].NewValue) != "60000" {
		t.Errorf("got %+v", got)
	}
}
