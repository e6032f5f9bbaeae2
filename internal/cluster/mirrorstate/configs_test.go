package mirrorstate

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/config"
)

func TestOtherSourcesConfigsBecomeValidOnes(t *testing.T) {
	const after = "message.timestamp.after.max.ms"
	d := Definition{Overrides: map[string]string{"retention.bytes": "7"}}
	for described, want := range map[string]string{
		"delete.retention.ms=-1":                           "delete.retention.ms=" + unlimitedMs,
		"retention.ms=18446744073709551615":                "retention.ms=-1",
		"max.message.bytes=4294967295":                     "max.message.bytes=2147483647",
		"compression.type=none":                            "compression.type=uncompressed",
		"cleanup.policy=compact, delete":                   "cleanup.policy=compact,delete",
		"retention.bytes=100":                              "retention.bytes=7",
		"retention.ms=1":                                   after + "=" + unlimitedMs,
		differenceKey + "=60":                              after + "=60",
		differenceKey + "=60;" + after + "=" + unlimitedMs: after + "=60",
		differenceKey + "=60;" + after + "=5":              after + "=5",
		"segment.ms=600000":                                "segment.ms=600000",
		"segment.bytes=100":                                "segment.bytes=",
		"unclean.leader.election.enable=true":              "unclean.leader.election.enable=",
	} {
		var entries []kmsg.DescribeConfigsResponseResourceConfig
		for entry := range strings.SplitSeq(described, ";") {
			key, value, _ := strings.Cut(entry, "=")
			entries = append(entries, kmsg.DescribeConfigsResponseResourceConfig{Name: key, Value: &value, Source: kmsg.ConfigSourceDynamicTopicConfig})
		}
		got := d.Translate(entries).Initial()
		key, value, _ := strings.Cut(want, "=")
		if err := config.ValidateTopic(got, config.Layers{}); err != nil || got[key] != value {
			t.Errorf("%s becomes %v, want %s: %v", described, got, want, err)
		}
	}
}

func TestCopyIsAsSafeAsItsSourceWhereTheBrokersAllow(t *testing.T) {
	for _, tt := range []struct {
		source, defaults Replication
		brokers          int
		want             Replication
	}{
		{Replication{3, 2}, Replication{1, 1}, 5, Replication{3, 2}},
		{Replication{3, 2}, Replication{1, 1}, 1, Replication{1, 1}},
		{Replication{1, 1}, Replication{3, 2}, 3, Replication{3, 2}},
		{Replication{5, 3}, Replication{3, 2}, 4, Replication{4, 3}},
	} {
		if got := tt.source.ForCopy(tt.defaults, tt.brokers); got != tt.want {
			t.Errorf("%+v: got %+v", tt, got)
		}
	}
}
