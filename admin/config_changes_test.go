package admin

import (
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestWrongKeysGetTheOneThatWasMeant(t *testing.T) {
	for line, want := range map[string]string{
		"topics/t retention.hours=5":                "did you mean retention.ms=5h?",
		"topics/t log.retention.hours=-1":           "did you mean retention.ms?",
		"topics/t message.max.bytes=1":              "did you mean max.message.bytes?",
		"topics/t log.roll.hours=48":                "did you mean segment.ms=2d?",
		"topics/t min.insync.replica=2":             "did you mean min.insync.replicas?",
		"topics/t num.partitions=2":                 "num.partitions is a config of brokers",
		"brokers log.retention.hours=72":            "log.retention.hours can be set only in server.properties, so use log.retention.ms=3d",
		"brokers/1 retention.ms=1":                  "did you mean log.retention.ms?",
		"brokers num.partitions=2":                  "num.partitions can be set only in server.properties, and takes a restart",
		"groups/g group.share.session.timeout.ms=1": "did you mean share.session.timeout.ms?",
		"topics/t retention.ms=soon":                "",
		"topics/t speed=1":                          "",
		"brokers klamm.backup.interval.ms=soon":     "",
	} {
		path, assignment, _ := strings.Cut(line, " ")
		key, value, _ := strings.Cut(assignment, "=")
		r, _ := ParseConfigResource(path)
		err := ConfigChanges{key: &value}.Explain(r, errors.New("refused "+key))
		if _, got, _ := strings.Cut(err.Error(), "; "); got != want {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}

func TestUnsetConfigFallsBackToASynonymInItsOwnUnit(t *testing.T) {
	got := fallback(TopicResource("t"), describedConfig{
		Name: "retention.ms", Source: kmsg.ConfigSourceDynamicTopicConfig,
		ConfigSynonyms: []kmsg.DescribeConfigsResponseResourceConfigConfigSynonym{
			{Name: "retention.ms", Value: new("7"), Source: kmsg.ConfigSourceDynamicTopicConfig},
			{Name: "log.retention.hours", Value: new("2"), Source: kmsg.ConfigSourceStaticBrokerConfig},
		},
	})
	if got == nil || *got.Value != "7200000" || got.Source != "STATIC_BROKER_CONFIG" {
		t.Errorf("got %+v", got)
	}
}

func TestOnlyValuesInTheWrongUnitGetAWarning(t *testing.T) {
	for assignment, warns := range map[string]bool{
		"retention.ms=7": true, "log.retention.ms=0": true, "retention.ms=60000": false, "retention.ms=-1": false,
		"retention.bytes=100": true, "retention.bytes=-1": false, "max.message.bytes=10": true, "flush.ms=7": false,
	} {
		key, value, _ := strings.Cut(assignment, "=")
		if got := (ConfigChanges{key: &value}).lowValues(); (len(got) > 0) != warns {
			t.Errorf("%s: got %q", assignment, got)
		}
	}
}
